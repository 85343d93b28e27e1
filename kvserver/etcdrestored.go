package kvserver

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/discovery"
	"muster/kvserver/disk"
	"muster/kvserver/hint"
	"muster/kvserver/internal/backup/etcdsnap"
	"muster/kvserver/internal/replica"
)

const (
	// etcdMember is the directory of etcd's data in the data directory.
	etcdMember = "member"
	// takenMember is where musterd moves it before it creates its own data, which
	// contains a file with that name.
	takenMember = "restore/member"
)

// restoredByEtcdutl opens the data that "etcdutl snapshot restore" has created in the
// data directory. As in etcd, the members are then those of the restore, whatever the
// flags say; a single member takes its name and its URLs from the flags. It returns nil if there is no such data or if it was imported before.
func (c *Config) restoredByEtcdutl(ctx context.Context, known *replica.Identity) (*origin, error) {
	member, taken := filepath.Join(c.DataDir, etcdMember), filepath.Join(c.DataDir, takenMember)
	if !etcdsnap.IsMember(member) && (known != nil && known.Founded || !etcdsnap.IsMember(taken)) {
		return nil, nil
	}
	at := taken
	if etcdsnap.IsMember(member) {
		at = member
	}
	restored, err := etcdsnap.OpenRestored(ctx, at)
	if errors.Is(err, etcdsnap.ErrUsed) {
		return nil, hint.Add(fmt.Errorf("%w, and musterd has another format: %s", err, c.DataDir),
			"start etcd again, run `etcdctl snapshot save snapshot.db`, stop all etcd members, move %s away, and start every musterd with --restore-snapshot=snapshot.db; or let `muster adopt` do it", c.DataDir)
	}
	if err != nil {
		return nil, fmt.Errorf("import the data of etcdutl snapshot restore: %w", err)
	}
	o := &origin{digest: c.restored(restored.Digest()), file: restored.File}
	alone := c.ForceNewCluster || !hasOthers(restored.InitialCluster, restored.Name)
	if restored.Name != c.Name && !alone {
		o.close()
		return nil, hint.Add(fmt.Errorf("%s was restored for member %q, but --name is %q", c.DataDir, restored.Name, c.Name), "pass --name=%s", restored.Name)
	}
	if alone && hasOthers(c.InitialCluster, c.Name) {
		c.Logger.Warn("the restored cluster has only this member, although --initial-cluster names others", "hint", "for one cluster of all members, pass --name, --initial-cluster and --initial-advertise-peer-urls to each restore")
	}
	c.InitialCluster, c.InitialClusterState = restored.InitialCluster, stateNew
	if alone {
		c.InitialCluster = ""
	}
	c.Discovery = discovery.Config{}
	if at == member {
		if err := c.takeMember(known != nil); err != nil {
			o.close()
			return nil, fmt.Errorf("import the data of etcdutl snapshot restore: %w", err)
		}
	}
	c.Logger.Info("importing the data that etcdutl snapshot restore has created", "members", c.InitialCluster, "hint", "delete "+taken+" when the cluster works")
	return o, nil
}

func hasOthers(initialCluster, name string) bool {
	return slices.ContainsFunc(strings.Split(initialCluster, ","), func(entry string) bool { return entry != "" && !strings.HasPrefix(entry, name+"=") })
}

// takeMember moves etcd's directory out of the way of the new data.
func (c *Config) takeMember(hasData bool) error {
	if hasData {
		if err := c.putAside(); err != nil {
			return err
		}
	}
	member, taken := filepath.Join(c.DataDir, etcdMember), filepath.Join(c.DataDir, takenMember)
	return errors.Join(os.MkdirAll(filepath.Dir(taken), 0o700), os.Rename(member, taken), disk.SyncDir(vfs.Default, filepath.Dir(taken)), disk.SyncDir(vfs.Default, c.DataDir))
}

// putAside keeps the data from before a restore that has replaced only the directory member. The
// identity moves last and the name is always the same, so the next start completes an interrupted move.
func (c *Config) putAside() error {
	info, err := os.Stat(filepath.Join(c.DataDir, etcdMember))
	if err != nil {
		return err
	}
	var aside string
	for at := info.ModTime().UTC(); ; at = at.Add(time.Millisecond) { // cp -a can bring the same directory twice
		aside = filepath.Join(c.DataDir, filepath.Base(c.DataDir)+".before-restore-"+at.Format("20060102T150405.000Z"))
		if _, err := os.Stat(filepath.Join(aside, "member.json")); err != nil {
			break
		}
	}
	if err := os.MkdirAll(aside, 0o700); err != nil {
		return err
	}
	for _, name := range []string{"kv", "log", "snapshots", "history", "restore", "restoring", "member.json"} {
		if err := os.Rename(filepath.Join(c.DataDir, name), filepath.Join(aside, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := errors.Join(disk.SyncDir(vfs.Default, aside), disk.SyncDir(vfs.Default, c.DataDir)); err != nil {
			return err
		}
	}
	c.Logger.Warn("a restore has replaced the directory member; the earlier data was renamed and kept", "to", aside)
	return nil
}
