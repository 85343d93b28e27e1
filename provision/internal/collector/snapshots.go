package collector

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"path"
	"strings"
	"time"

	"muster/provision/base/section"
	"muster/provision/internal/catalog"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/host/query"
	"muster/provision/inventory"
	"muster/provision/remote"
	"muster/provision/snapshot"
	"muster/templates/shellword"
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
	matches, err := path.Match(cluster+SnapshotNames, path.Base(f.Path))
	return err == nil && matches
}

func (f SnapshotFile) isAutomatic() bool {
	return strings.HasSuffix(path.Dir(f.Path), hostdata.SafetySuffix)
}

// ListSnapshotFiles returns the files in some directories whose names begin with that of a cluster, also the hidden ones.
func ListSnapshotFiles(ctx context.Context, host *remote.Host, cluster string, dirs ...string) ([]SnapshotFile, error) {
	if err := needRoot(host); err != nil {
		return nil, err
	}
	ctx, cancel := within(ctx, host.Limit(scriptTimeout)) // a file server may hang
	defer cancel()
	const label = "list the scheduled snapshots"
	result, err := query.Run(ctx, host, remote.Command{
		Label: label, Functions: listFunction, Script: `list_snapshots "$@"`, Args: append([]string{cluster}, dirs...),
	})
	files, unread := parseSnapshotFiles(result.List)
	return files, cmp.Or(err, query.Explain(host.Name(), label, unread))
}

// parseSnapshotFiles skips the sections of other scripts in the same session. With an error the list is incomplete.
func parseSnapshotFiles(sections section.List) (files []SnapshotFile, err error) {
	manifests := map[string]*snapshot.Manifest{}
	for _, s := range sections.Named("snapshot-file") {
		f, text := SnapshotFile{Path: path.Clean(s.Subject)}, s.Output
		var seconds int64
		if _, err := fmt.Sscan(text, &f.Size, &seconds); err == nil {
			f.Written = time.Unix(seconds, 0)
		} else if described, isManifest := strings.CutSuffix(f.Path, ".json"); isManifest {
			manifests[described] = &snapshot.Manifest{}
			if json.Unmarshal([]byte(text), manifests[described]) != nil { // as snapshot.List, the callers skip foreign files
				manifests[described] = &snapshot.Manifest{}
			}
		}
		files = append(files, f)
	}
	for i, f := range files {
		files[i].Manifest = manifests[strings.TrimSuffix(f.Path, ".json")]
	}
	return files, sections.Named("snapshot-directories", "snapshot-file").Err()
}

// entriesOf returns the complete snapshots of a cluster.
func entriesOf(files []SnapshotFile, host, cluster string) (entries []catalog.Entry) {
	for _, f := range files {
		if f.Size > 0 && f.Manifest != nil && f.Manifest.Cluster == cluster {
			f.Manifest.Path = host + ":" + f.Path
			e := catalog.OfSnapshot(*f.Manifest)
			e.Written, e.Automatic = f.Written, f.isAutomatic()
			entries = append(entries, e)
		}
	}
	return entries
}

// snapshotDirs returns where a host keeps snapshots. It needs no facts, so it has both places for the one from before a change.
func (h *Host) snapshotDirs() (dirs []string) {
	for _, isMountPoint := range []bool{false, true} {
		dirs = append(dirs, hostdata.Dir{Path: h.Want.Member.DataDir, MountPoint: isMountPoint}.Sibling(hostdata.SafetySuffix))
	}
	if h.Want.Backup != nil {
		dirs = append(dirs, h.Want.Backup.Directory.Path)
	}
	return dirs
}

// ReadSnapshots lists the scheduled snapshots of a host, and the one that an operation has left there.
func ReadSnapshots(ctx context.Context, cluster *inventory.Cluster, h Host) Reading[[]catalog.Entry] {
	if h.Remote == nil {
		return readingOf[[]catalog.Entry](nil, h.Err)
	}
	files, err := ListSnapshotFiles(ctx, h.Remote, cluster.Name, h.snapshotDirs()...)
	return readingOf(entriesOf(files, h.Name, cluster.Name), err)
}

// listScript is ReadSnapshots as a part of another script.
func listScript(cluster *inventory.Cluster, h *Host) string {
	return shellword.Script(append([]string{"list_snapshots", cluster.Name}, h.snapshotDirs()...)...) + "\n"
}

// snapshotsIn returns the snapshots in the sections of listScript, and the bytes of the scheduled ones.
func snapshotsIn(sections section.List, cluster *inventory.Cluster, h *Host) (_ Reading[[]catalog.Entry], bytes int64) {
	files, err := parseSnapshotFiles(sections)
	if err != nil {
		return readingOf[[]catalog.Entry](nil, query.WithHint(h.Name, err)), 0
	}
	for _, f := range files {
		if f.IsScheduled(cluster.Name) && !f.isAutomatic() {
			bytes += f.Size
		}
	}
	return readingOf(entriesOf(files, h.Name, cluster.Name), nil), bytes
}
