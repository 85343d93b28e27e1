package kvserver

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/discovery"
	"muster/kvserver/disk"
	"muster/kvserver/etcdsnap"
	"muster/kvserver/hint"
	"muster/kvserver/replica"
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
// flags say. It returns nil if there is no such data or if it was imported before.
func (c *Config) restoredByEtcdutl(ctx context.Context, known *replica.Identity) (*origin, error) {
	member, taken := filepath.Join(c.DataDir, etcdMember), filepath.Join(c.DataDir, takenMember)
	if known != nil && known.Founded || !etcdsnap.IsMember(member) && !etcdsnap.IsMember(taken) {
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
	if restored.Name != c.Name && !c.ForceNewCluster {
		o.close()
		return nil, hint.Add(fmt.Errorf("%s was restored for member %q, but --name is %q", c.DataDir, restored.Name, c.Name), "pass --name=%s", restored.Name)
	}
	c.InitialCluster, c.InitialClusterState = restored.InitialCluster, stateNew
	if c.ForceNewCluster {
		c.InitialCluster = "" // this member alone
	}
	c.Discovery = discovery.Config{}
	if at == member {
		if err := errors.Join(os.MkdirAll(filepath.Dir(taken), 0o700), os.Rename(member, taken), disk.SyncDir(vfs.Default, filepath.Dir(taken)), disk.SyncDir(vfs.Default, c.DataDir)); err != nil {
			o.close()
			return nil, fmt.Errorf("import the data of etcdutl snapshot restore: %w", err)
		}
	}
	c.Logger.Info("importing the data that etcdutl snapshot restore has created", "members", c.InitialCluster, "hint", "delete "+taken+" when the cluster works")
	return o, nil
}
