// Package backupdir names the directories on the workstation that have the snapshots of a cluster.
// Released versions have written to these paths: do not change them.
package backupdir

import (
	"path/filepath"

	"muster/provision/inventory"
)

// Name is the name of the directory, in both places where it can be.
func Name(cluster *inventory.Cluster) string { return cluster.Name + "-backups" }

// BesideInventory returns the directory with the snapshots of muster backup, the states from the
// continuous backup, and the ledger.
func BesideInventory(cluster *inventory.Cluster) string {
	return filepath.Join(cluster.Dir(), Name(cluster))
}

// BesidePKI returns the directory in whose subdirectories operations save snapshots. With the
// default pki.dir it is the same as BesideInventory.
func BesidePKI(cluster *inventory.Cluster) string {
	return filepath.Join(filepath.Dir(filepath.Clean(cluster.PKI.Dir)), Name(cluster))
}
