package membership

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	"muster/provision/base/meter"
	"muster/provision/base/plural"
	"muster/provision/etcdclient"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/hostdata"
	"muster/provision/remote"
	"muster/provision/snapshot"
)

// largeDownload is the size of a database for whose download a repair does not wait.
const largeDownload = 16 << 20

// saveNearby keeps the snapshot from before a repair on a host, and reports whether it has.
func (c *Cluster) saveNearby(ctx context.Context) bool {
	if len(c.Replaced) == 0 {
		return false
	}
	hosts := c.sources(ctx)
	if len(hosts) == 0 {
		return false
	}
	h := hosts[0]
	if status, err := c.Status(ctx, h); err != nil || status.DbSize < largeDownload {
		return false
	}
	_, err := c.saveOn(ctx, h, hostdata.SafetySuffix, "--recipient="+c.Run.Cluster.Backup.EncryptTo(), "--data-dir="+h.Want.Member.DataDir)
	if err != nil {
		c.Log.Info("the host cannot keep the snapshot", "host", h.Name, "error", err)
	}
	return err == nil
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
		Label: "save a snapshot", Script: `umask 022; mkdir -p -m 0700 "$3" && exec "$@"`, Stdin: bytes.NewReader(access), Stderr: &meter.Log{Begin: h.Progress},
		Args: append([]string{program, "backup", dir, "--for-muster", "--keep=1", "--cluster=" + c.Run.Cluster.Name, "--member=" + h.Name, "--endpoint=" + h.Serving.ClientURL}, flags...),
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
