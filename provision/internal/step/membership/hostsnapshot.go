package membership

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"muster/provision/base/meter"
	"muster/provision/base/plural"
	"muster/provision/etcdclient"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/host/query"
	"muster/provision/onhost/diskroom"
	"muster/provision/remote"
	"muster/provision/snapshot"
)

// largeDownload is the size of a database for whose download a repair does not wait.
const largeDownload = 16 << 20

// keepOnHost saves the snapshot from before a change on a host, where it outlives the runner of a pipeline. That host
// keeps only the latest one. A snapshot below some size is not saved.
func (c *Cluster) keepOnHost(ctx context.Context, leastBytes int64) (kept bool, err error) {
	recipient := c.Run.Cluster.Backup.EncryptTo()
	for _, h := range c.sources(ctx) {
		status, unknown := c.Status(ctx, h)
		if unknown == nil && status.DbSize < leastBytes {
			return false, nil
		}
		if err = unknown; err == nil {
			err = checkRoom(ctx, h, status.DbSize, recipient != "")
		}
		if err == nil {
			_, err = c.saveOn(ctx, h, hostdata.SafetySuffix, "--recipient="+recipient, "--data-dir="+h.Want.Member.DataDir)
		}
		if err == nil {
			return true, nil
		}
	}
	return false, err
}

// CopyToHost gives a host a snapshot that an operation has saved on the workstation, in the place of the one that keepOnHost
// has left there. The cluster serves by then, so a failure is only a warning.
func (c *Cluster) CopyToHost(ctx context.Context, file string) {
	saved, err := snapshot.ReadManifest(file)
	if err == nil && saved == nil { // another run has saved it elsewhere, or it is the database of a stopped member
		return
	}
	if err != nil {
		c.warnOfOnlyCopy(err)
		return
	}
	for _, h := range c.Hosts {
		dir := h.DataDir().Sibling(hostdata.SafetySuffix)
		if err = copyTo(ctx, h, dir, file, cmp.Or(saved.EncryptedSize, saved.Size)); err == nil {
			c.Report(engine.Note, "save", "", "copied it to "+h.Name+":"+path.Join(dir, filepath.Base(file)))
			return
		}
	}
	c.warnOfOnlyCopy(err)
}

func (c *Cluster) warnOfOnlyCopy(cause error) {
	c.Report(engine.Warning, "save", "",
		fmt.Sprintf("no host keeps a copy of the snapshot (%v); a pipeline must save it as an artifact", cause))
}

func copyTo(ctx context.Context, h *engine.Host, dir, file string, size int64) error {
	if err := checkRoom(ctx, h, size, false); err != nil {
		return err
	}
	if _, err := h.Remote.Run(ctx, remote.Command{Label: "create " + dir, Script: `mkdir -p -m 0700 "$1"`, Args: []string{dir}}); err != nil {
		return engine.OnHost(h.Name, err)
	}
	for _, name := range []string{file, file + ".json"} { // without its manifest, an incomplete upload is not listed
		if err := upload(ctx, h, name, path.Join(dir, filepath.Base(name))); err != nil {
			return engine.OnHost(h.Name, err)
		}
	}
	_, err := h.Remote.Run(ctx, remote.Command{
		Label: "delete the earlier snapshot", Args: []string{dir, filepath.Base(file)},
		Script: `for f in "$1"/*.db*; do case ${f##*/} in "$2" | "$2.json") ;; *) rm -f -- "$f" ;; esac; done`,
	})
	return err
}

func upload(ctx context.Context, h *engine.Host, file, to string) error {
	content, err := os.Open(file)
	if err != nil {
		return err
	}
	defer content.Close()
	sum := sha256.New()
	size, err := io.Copy(sum, content)
	if err != nil {
		return err
	}
	target := remote.File{Path: to, Mode: 0o600, Owner: "root", Group: "root"}
	return h.Remote.WriteFrom(ctx, target, hex.EncodeToString(sum.Sum(nil)), io.NewSectionReader(content, 0, size))
}

// checkRoom applies the limits of the scheduled snapshots to one beside the data of a member.
func checkRoom(ctx context.Context, h *engine.Host, size int64, encrypts bool) error {
	room, unknownFloor, err := readRoom(ctx, h)
	if err != nil {
		return err
	}
	if unknownFloor != nil { // the snapshot matters more than the exact threshold
		h.Warn("the eviction thresholds of the kubelet are unknown: " + unknownFloor.Error())
	}
	if room.Encrypted = encrypts; room.Fitting(size, 0) == 0 {
		return fmt.Errorf("%s has only %s free", h.Name, humanize.IBytes(uint64(room.Free)))
	}
	return nil
}

// readRoom reads the disk of a member. unknownFloor says why the Floor lacks the threshold of a kubelet.
func readRoom(ctx context.Context, h *engine.Host) (room diskroom.Room, unknownFloor, err error) {
	const label = "read the free space"
	result, err := query.Run(ctx, h.Remote, remote.Command{
		Label: label, Functions: diskroom.KubeletFunctions, Script: diskroom.DiskScript, Args: []string{h.Want.Member.DataDir},
	})
	if err = cmp.Or(err, query.Explain(h.Name, label, result.Get("disk").Err)); err != nil {
		return room, nil, engine.OnHost(h.Name, err)
	}
	disk, evictsBelow, unknownFloor := diskroom.ParseDisk(result.List)
	return diskroom.Room{Free: disk.Free, Floor: disk.Floor(evictsBelow), Reserve: disk.Reserve()}, unknownFloor, nil
}

// SaveOnHost is Save for a snapshot that stays on a host, for a restore. Its Path has the form HOST:PATH.
func (c *Cluster) SaveOnHost(ctx context.Context) (saved snapshot.Manifest, err error) {
	err = ErrNoMember
	for _, h := range c.sources(ctx) {
		if saved, err = c.saveOn(ctx, h, hostdata.SourceSuffix); err == nil {
			break
		}
	}
	return saved, err
}

func (c *Cluster) saveOn(ctx context.Context, h *engine.Host, suffix string, flags ...string) (saved snapshot.Manifest, err error) {
	access, err := json.Marshal(etcdclient.Access{CA: c.CA, Cert: c.Client.Cert, Key: c.Client.Key, RootPassword: c.RootPassword})
	if err != nil {
		return saved, err
	}
	program := h.Want.Binaries[slices.IndexFunc(h.Want.Binaries, func(b desired.Binary) bool { return b.Program == "musterctl" })].Path
	dir := h.DataDir().Sibling(suffix)
	result, err := h.Remote.Run(ctx, remote.Command{
		Label: "save a snapshot", Script: `umask 022; mkdir -p -m 0700 "$3" && exec "$@"`,
		Stdin: bytes.NewReader(access), Stderr: &meter.Log{Begin: h.Progress},
		Args: append([]string{program, "backup", dir, "--for-muster", "--keep=1", "--cluster=" + c.Run.Cluster.Name, "--member=" + h.Name,
			"--endpoint=" + h.Serving.ClientURL}, flags...),
	})
	if err != nil {
		return saved, engine.OnHost(h.Name, err)
	}
	lines := strings.Split(strings.TrimSpace(result.Stdout), "\n")
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &saved); err != nil {
		return saved, fmt.Errorf("%s: read the manifest of the snapshot: %w", h.Name, err)
	}
	saved.Path = h.Name + ":" + path.Join(dir, saved.File)
	c.Report(engine.Note, h.Step(), "", fmt.Sprintf("saved %s: revision %d, %s",
		saved.Path, saved.Revision, plural.Of(saved.Keys, "key")))
	return saved, nil
}
