package workstation

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"muster/provision/internal/catalog"
	"muster/provision/inventory"
	"muster/provision/snapshot"
)

// Snapshots lists those of muster backup in a directory, and those that operations have saved before a
// change. A folder that cannot be read hides no other.
func Snapshots(cluster *inventory.Cluster, dir string) (all []catalog.Entry, err error) {
	saved, unlisted := snapshot.List(dir, cluster.Name)
	for _, m := range saved {
		all = append(all, catalog.OfSnapshot(m))
	}
	root := BackupsBesidePKI(cluster)
	folders, unread := os.ReadDir(root)
	failed := slices.DeleteFunc([]error{unlisted, unread}, func(err error) bool { return errors.Is(err, fs.ErrNotExist) })
	for _, folder := range folders {
		name, isOfCopy := strings.CutSuffix(folder.Name(), "-of-copy")
		if folder.Type().IsRegular() || name != "recover" && !strings.HasPrefix(name, "before-") {
			continue
		}
		found, err := automaticSnapshots(filepath.Join(root, folder.Name()), cluster.Name)
		failed = append(failed, err)
		for _, m := range found {
			e := catalog.OfSnapshot(m)
			e.Automatic, e.GivenUp, e.Foreign = true, name == "before-restore", isOfCopy != IsSeparate(cluster)
			all = append(all, e)
		}
	}
	return all, errors.Join(failed...)
}

// namedByChecksum matches the complete snapshots that have no manifest.
var namedByChecksum = regexp.MustCompile(`^[0-9a-f]{64}\.db(\.age)?$`)

// automaticSnapshots returns those in one folder. Those of the data of a stopped member have only a path, a time and a size.
func automaticSnapshots(dir, cluster string) ([]snapshot.Manifest, error) {
	found, err := snapshot.List(dir, cluster)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("list the snapshots: %w", err)
	}
	for _, e := range entries {
		if info, err := e.Info(); err == nil && namedByChecksum.MatchString(e.Name()) {
			found = append(found, snapshot.Manifest{Path: filepath.Join(dir, e.Name()), Time: info.ModTime().UTC(), Contents: snapshot.Contents{Size: info.Size()}})
		}
	}
	return found, nil
}
