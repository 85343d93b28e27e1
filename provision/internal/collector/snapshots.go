package collector

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/catalog"
	"muster/provision/internal/host/hostdata"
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
	result, err := host.Run(ctx, remote.Command{
		Label: "list the scheduled snapshots", Functions: listFunction, Script: `list_snapshots "$@"`, Args: append([]string{cluster}, dirs...),
	})
	return parseSnapshotFiles(result.Stdout), err
}

// parseSnapshotFiles skips the output of other scripts in the same session.
func parseSnapshotFiles(output string) (files []SnapshotFile) {
	manifests := map[string]*snapshot.Manifest{}
	for _, part := range strings.Split(output, "\nmuster ")[1:] {
		title, text, _ := strings.Cut(part, "\n")
		name, isFile := strings.CutPrefix(title, "file ")
		if !isFile {
			continue
		}
		f := SnapshotFile{Path: path.Clean(name)}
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
	return files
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

const unlisted = "\nmuster unlisted\n"

// listScript is ReadSnapshots as a part of another script, which a failure does not end.
func listScript(cluster *inventory.Cluster, h *Host) string {
	command := shellword.Join(append([]string{"list_snapshots", cluster.Name}, h.snapshotDirs()...)...)
	return "\n" + command + " 2>/dev/null || printf '" + unlisted + "'\n"
}

// snapshotsIn returns the snapshots in the output of listScript, and the bytes of the scheduled ones.
func snapshotsIn(output string, cluster *inventory.Cluster, h *Host) (_ Reading[[]catalog.Entry], bytes int64) {
	if strings.Contains(output, unlisted) {
		err := hint.Add(errors.New("a snapshot directory cannot be read"), "run muster backup list, which names the cause")
		return readingOf[[]catalog.Entry](nil, err), 0
	}
	files := parseSnapshotFiles(output)
	for _, f := range files {
		if f.IsScheduled(cluster.Name) && !f.isAutomatic() {
			bytes += f.Size
		}
	}
	return readingOf(entriesOf(files, h.Name, cluster.Name), nil), bytes
}
