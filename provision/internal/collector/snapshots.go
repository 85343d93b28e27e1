package collector

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"path"
	"strings"
	"time"

	"muster/provision/internal/catalog"
	"muster/provision/inventory"
	"muster/provision/remote"
	"muster/provision/snapshot"
)

// listFunction is the only script that lists the snapshots on a host.
//
//go:embed scripts/snapshots.sh
var listFunction string

// SnapshotNames follows the name of the cluster. It matches no snapshot of a cluster with a longer name.
const SnapshotNames = "-????????T??????Z-r*"

// SnapshotFile is a file in the snapshot directory of a host.
type SnapshotFile struct {
	Path string
	// Size and Written are zero for a manifest.
	Size    int64
	Written time.Time
	// Manifest is the content of the file, or of the manifest beside it. It is nil if there is none, and zero if it is damaged.
	Manifest *snapshot.Manifest
}

// IsScheduled reports whether the file has the name of a scheduled snapshot of a cluster, or of its manifest.
func (f SnapshotFile) IsScheduled(cluster string) bool {
	matches, _ := path.Match(cluster+SnapshotNames, path.Base(f.Path)) // the pattern is valid
	return matches
}

// ListSnapshotFiles returns the files in a directory whose names begin with that of a cluster, also the hidden ones.
func ListSnapshotFiles(ctx context.Context, host *remote.Host, dir, cluster string) ([]SnapshotFile, error) {
	if err := needRoot(host); err != nil {
		return nil, err
	}
	ctx, cancel := within(ctx, host.Limit(scriptTimeout)) // a file server may hang
	defer cancel()
	list := remote.Command{Label: "list the scheduled snapshots", Functions: listFunction, Script: `list_snapshots "$@"`, Args: []string{dir, cluster}}
	result, err := host.Run(ctx, list)
	return parseSnapshotFiles(result.Stdout, dir), err
}

// parseSnapshotFiles skips the output of other scripts in the same session.
func parseSnapshotFiles(output, dir string) (files []SnapshotFile) {
	manifests := map[string]*snapshot.Manifest{}
	for _, part := range strings.Split(output, "\nmuster ")[1:] {
		title, text, _ := strings.Cut(part, "\n")
		name, isFile := strings.CutPrefix(title, "file ")
		if !isFile {
			continue
		}
		f := SnapshotFile{Path: path.Join(dir, name)}
		var seconds int64
		if _, err := fmt.Sscan(text, &f.Size, &seconds); err == nil {
			f.Written = time.Unix(seconds, 0)
		} else if described, isManifest := strings.CutSuffix(f.Path, ".json"); isManifest {
			manifests[described] = &snapshot.Manifest{}
			_ = json.Unmarshal([]byte(text), manifests[described]) // as snapshot.List, the callers skip foreign files
		}
		files = append(files, f)
	}
	for i, f := range files {
		files[i].Manifest = manifests[strings.TrimSuffix(f.Path, ".json")]
	}
	return files
}

// entriesOf returns the complete snapshots of a cluster.
func entriesOf(files []SnapshotFile, host, cluster string) (entries []catalog.Entry) {
	for _, f := range files {
		if f.Size > 0 && f.Manifest != nil && f.Manifest.Cluster == cluster {
			f.Manifest.Path = host + ":" + f.Path
			e := catalog.OfSnapshot(*f.Manifest)
			e.Written = f.Written
			entries = append(entries, e)
		}
	}
	return entries
}

// ReadScheduled lists the snapshots in the backup directory of a host.
func ReadScheduled(ctx context.Context, cluster *inventory.Cluster, h Host) Reading[[]catalog.Entry] {
	if h.Want.Backup == nil {
		return Reading[[]catalog.Entry]{}
	}
	if h.Remote == nil {
		return readingOf[[]catalog.Entry](nil, h.Err)
	}
	files, err := ListSnapshotFiles(ctx, h.Remote, cluster.Backup.Directory, cluster.Name)
	return readingOf(entriesOf(files, h.Name, cluster.Name), err)
}
