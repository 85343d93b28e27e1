package provision

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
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

// encryptWorkingCopy encrypts the snapshot that a restore has used, if muster has copied it from a
// host and the inventory has a recipient.
func encryptWorkingCopy(ctx context.Context, s *converge.State, file string) {
	dir := filepath.Dir(file)
	if filepath.Ext(file) != ".db" || dir != s.Members.BackupDir("recover") && dir != s.Members.BackupDir("resumed") {
		return
	}
	shared.EncryptKept(ctx, s, file)
}

// encryptAdopted does the same for the snapshots of an adoption or its return that no run will go on with.
func encryptAdopted(ctx context.Context, s *converge.State) {
	dir := s.Members.BackupDir("adopt")
	names, _ := fs.Glob(os.DirFS(dir), "*.db") // the pattern is valid
	for _, name := range names {
		shared.EncryptKept(ctx, s, filepath.Join(dir, name))
	}
}

// warnOfClearSnapshots names the snapshots on the workstation from before the recipient was set.
func (a *applying) warnOfClearSnapshots(context.Context) {
	s := a.s
	if s.Cluster.Backup.EncryptTo() == "" {
		return
	}
	for _, dir := range slices.Compact([]string{workstation.BackupsBesideInventory(s.Cluster), workstation.BackupsBesidePKI(s.Cluster)}) {
		saved, _ := fs.Glob(os.DirFS(dir), "*.db") // the patterns are valid
		automatic, _ := fs.Glob(os.DirFS(dir), "*/*.db")
		all := slices.DeleteFunc(append(saved, automatic...), func(name string) bool { return snapshot.IsEncrypted(filepath.Join(dir, name)) })
		if len(all) > 0 {
			s.Report(engine.Warning, "backups", "",
				fmt.Sprintf("%s has snapshots that are not encrypted (%d, such as %s); delete those that you no longer need", dir, len(all), all[0]))
		}
	}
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
