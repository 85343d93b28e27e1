package provision

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
	"muster/provision/snapshot"
)

// BackupDir returns the default directory for the snapshots of Backup. It is beside the inventory,
// and is a relative path if the name of the inventory is one.
func BackupDir(cluster *inventory.Cluster) string {
	return filepath.Join(filepath.Dir(cluster.File()), workstation.BackupsName(cluster))
}

// AutomaticSnapshot is a snapshot that an operation has saved before it changed the cluster.
type AutomaticSnapshot struct {
	Path string    `json:"path"`
	Time time.Time `json:"time"`
	Size int64     `json:"size"`
	// Revision is 0 for the data of a stopped member, which is saved without a manifest.
	Revision int64 `json:"revision,omitempty"`
	// Keys is their number, if the revision is known.
	Keys int `json:"keys,omitempty"`
}

// Briefly returns the short form of snapshots. It is never nil.
func Briefly(all []snapshot.Manifest) []AutomaticSnapshot {
	brief := []AutomaticSnapshot{}
	for _, m := range all {
		brief = append(brief, AutomaticSnapshot{Path: m.Path, Time: m.Time, Size: m.Size, Revision: m.Revision, Keys: m.Keys})
	}
	return brief
}

// FetchSnapshot copies a snapshot and its manifest from a host to the backups of the cluster on the
// workstation, and returns the path of the copy.
func FetchSnapshot(ctx context.Context, cluster *inventory.Cluster, o Options, host, file string) (string, error) {
	at := slices.IndexFunc(cluster.Hosts, func(h inventory.Host) bool { return h.Name == host })
	if at < 0 {
		return "", hint.Add(fmt.Errorf("%s:%s is no file on this workstation, and the inventory has no host %s", host, file, host),
			"pass a snapshot that muster backup list shows")
	}
	o = o.withDefaults()
	s, err := beginWithoutKeys("backup", cluster, o)
	if err != nil {
		return "", err
	}
	defer finish(s, o)
	if err := engine.Connect(ctx, s.Hosts[at]); err != nil {
		return "", err
	}
	return datasource.FetchScheduled(ctx, s.Hosts[at], file, s.Members.BackupDir("scheduled"))
}
