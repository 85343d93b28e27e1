package collector

import (
	"cmp"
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

// localSnapshots leaves out before-restore, whose states the operator has given up.
func localSnapshots(cluster *inventory.Cluster) (found []Snapshot, err error) {
	all, err := snapshot.List(workstation.Dir(cluster), cluster.Name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	root := workstation.BackupsBesidePKI(cluster)
	entries, err := os.ReadDir(root)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		name, ofCopy := strings.CutSuffix(e.Name(), "-of-copy")
		if e.Type().IsRegular() || ofCopy != workstation.IsSeparate(cluster) || name == "before-restore" || name != "recover" && !strings.HasPrefix(name, "before-") {
			continue
		}
		automatic, err := workstation.Snapshots(filepath.Join(root, e.Name()), cluster.Name)
		if err != nil {
			return nil, err
		}
		all = append(all, automatic...)
	}
	slices.SortStableFunc(all, func(a, b snapshot.Manifest) int {
		return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(b.Revision, a.Revision))
	})
	for _, m := range all {
		found = append(found, Snapshot{m, m.Path})
	}
	return found, nil
}

// scheduledScript prints the manifests of the snapshots of cluster $2 in the directory $1.
const scheduledScript = `for file in "$1/$2"-*.json; do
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
