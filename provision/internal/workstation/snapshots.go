package workstation

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"muster/provision/snapshot"
)

// namedByChecksum matches the complete snapshots that have no manifest.
var namedByChecksum = regexp.MustCompile(`^[0-9a-f]{64}\.db(\.age)?$`)

// Snapshots returns the snapshots that operations have saved in a directory. Those of the data of a
// stopped member have only a path, a time and a size.
func Snapshots(dir, cluster string) ([]snapshot.Manifest, error) {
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
