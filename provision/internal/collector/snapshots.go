package collector

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"muster/provision/internal/workstation"
	"muster/provision/inventory"
	"muster/provision/remote"
	"muster/provision/snapshot"
)

// Snapshot is a manifest with the place of its file, which is HOST:PATH for a file on a host.
type Snapshot struct {
	snapshot.Manifest
	Place string
}

func manifests(all []Snapshot) (found []snapshot.Manifest) {
	for _, s := range all {
		s.Path = s.Place
		found = append(found, s.Manifest)
	}
	return found
}

// OnHosts joins the scheduled snapshots of hosts, the newest first. One in a shared directory is listed once.
func OnHosts(ofHosts ...[]Snapshot) []snapshot.Manifest {
	seen := map[string]bool{}
	all := slices.DeleteFunc(manifests(slices.Concat(ofHosts...)), func(m snapshot.Manifest) bool {
		again := seen[m.Member+"/"+m.File]
		seen[m.Member+"/"+m.File] = true
		return again
	})
	snapshot.Sort(all)
	return all
}

// WorkstationSnapshots returns those of muster backup in a directory, and those that operations have saved before a
// change, each the newest first. A folder that cannot be read hides no other.
func WorkstationSnapshots(cluster *inventory.Cluster, dir string) (saved, automatic []snapshot.Manifest, err error) {
	root := workstation.BackupsBesidePKI(cluster)
	saved, unlisted := snapshot.List(dir, cluster.Name)
	entries, unread := os.ReadDir(root)
	failed := slices.DeleteFunc([]error{unlisted, unread}, func(err error) bool { return errors.Is(err, fs.ErrNotExist) })
	for _, e := range entries {
		if name := strings.TrimSuffix(e.Name(), ofCopy); !e.Type().IsRegular() && (name == "recover" || strings.HasPrefix(name, "before-")) {
			found, err := workstation.Snapshots(filepath.Join(root, e.Name()), cluster.Name)
			automatic, failed = append(automatic, found...), append(failed, err)
		}
	}
	snapshot.Sort(automatic)
	return saved, automatic, errors.Join(failed...)
}

// ofCopy ends the names of the folders of a copy of the cluster.
const ofCopy = "-of-copy"

// localSnapshots leaves out before-restore, whose states the operator has given up.
func localSnapshots(cluster *inventory.Cluster) (found []Snapshot, err error) {
	saved, automatic, err := WorkstationSnapshots(cluster, workstation.Dir(cluster))
	if err != nil {
		return nil, err
	}
	all := append(saved, slices.DeleteFunc(automatic, func(m snapshot.Manifest) bool {
		name, isOfCopy := strings.CutSuffix(filepath.Base(filepath.Dir(m.Path)), ofCopy)
		return isOfCopy != workstation.IsSeparate(cluster) || name == "before-restore"
	})...)
	snapshot.Sort(all)
	for _, m := range all {
		found = append(found, Snapshot{m, m.Path})
	}
	return found, nil
}

// scheduledScript prints the manifests of the snapshots of cluster $2 in the directory $1.
const scheduledScript = `[ ! -e "$1" ] || (cd "$1") || exit
for file in "$1/$2"-*.json; do
	[ -s "${file%.json}" ] || continue
	printf '\nmuster manifest %s\n' "${file%.json}"
	cat "$file" || [ ! -e "$file" ] || exit
done`

// ReadScheduled lists the snapshots that the timer of a host has saved.
func ReadScheduled(ctx context.Context, cluster *inventory.Cluster, h Host) Reading[[]Snapshot] {
	if h.Want.Backup == nil {
		return Reading[[]Snapshot]{}
	}
	if h.Remote == nil {
		return readingOf[[]Snapshot](nil, h.Err)
	}
	if err := needRoot(h.Remote); err != nil {
		return readingOf[[]Snapshot](nil, err)
	}
	out, err := h.run(ctx, remote.Command{Label: "list the scheduled snapshots", Script: scheduledScript, Args: []string{cluster.Backup.Directory, cluster.Name}})
	var found []Snapshot
	for _, part := range strings.Split(out, "\nmuster manifest ")[1:] {
		file, text, _ := strings.Cut(part, "\n")
		s := Snapshot{Place: h.Name + ":" + file}
		if json.Unmarshal([]byte(text), &s.Manifest) == nil && s.Cluster == cluster.Name { // as snapshot.List, it skips foreign files
			found = append(found, s)
		}
	}
	return readingOf(found, err)
}
