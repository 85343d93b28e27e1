package workstation

import (
	"path/filepath"

	"muster/provision/inventory"
)

// Released versions have written to these paths: do not change them.

// BackupsName is the name of the directory, in both places where it can be.
func BackupsName(cluster *inventory.Cluster) string { return cluster.Name + "-backups" }

// BackupsBesideInventory returns the directory with the snapshots of muster backup, the states from the
// continuous backup, and the ledger.
func BackupsBesideInventory(cluster *inventory.Cluster) string {
	return filepath.Join(cluster.Dir(), BackupsName(cluster))
}

// BackupsBesidePKI returns the directory in whose subdirectories operations save snapshots. With the
// default pki.dir it is the same as BesideInventory.
func BackupsBesidePKI(cluster *inventory.Cluster) string {
	return filepath.Join(filepath.Dir(filepath.Clean(cluster.PKI.Dir)), BackupsName(cluster))
}
