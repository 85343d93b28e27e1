package kvserver

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"muster/kvserver/hint"
	"muster/kvserver/internal/backup/etcdsnap"
	"muster/kvserver/internal/base/progress"
	"muster/kvserver/internal/replica"
	"muster/kvserver/internal/store/machine"
)

// restoreCacheBytes is enough to write a store once.
const restoreCacheBytes = 8 << 20

// source is a snapshot, or a store that was prepared from one.
type source interface {
	Digest() string
	Restore(ctx context.Context, dir string, options machine.Options) error
	Close() error
}

func openSource(ctx context.Context, path string) (source, error) {
	if isPrepared(path) {
		return openPrepared(path)
	}
	return etcdsnap.OpenUnverified(ctx, path)
}

func digestOf(path string) (string, error) {
	if isPrepared(path) {
		prepared, err := openPrepared(path)
		return prepared.digest, err
	}
	return etcdsnap.Digest(path)
}

// origin is the snapshot that the cluster of this member was or will be restored
// from.
type origin struct {
	digest   string
	replaces []uint64
	file     source // nil when the member has its data already
	// before has what the directories of a new member contained before the start.
	before []listing
}

// origin returns nil if the cluster is not restored from a snapshot. If the member has data already, the file is only
// identified, and may be missing.
func (c *Config) origin(ctx context.Context) (*origin, error) {
	known, err := replica.LoadIdentity(c.DataDir)
	if err != nil {
		return nil, err
	}
	if c.RestoreSnapshot == "" {
		if o, err := c.restoredByEtcdutl(ctx, known); o != nil || err != nil {
			return o, err
		}
	}
	staged := false
	if c.RestoreSnapshot == "" {
		if staged, err = c.takeStaged(); err != nil {
			return nil, err
		}
	}
	if c.RestoreSnapshot == "" {
		return nil, nil
	}
	o := &origin{}
	if o.replaces, err = parseClusterIDs(c.RestoreReplaces); err != nil {
		return nil, err
	}
	switch {
	case known == nil || !known.Founded:
		if c.InitialClusterState != stateNew {
			return nil, hint.Add(fmt.Errorf("--restore-snapshot creates a new cluster, but --initial-cluster-state is %s", c.InitialClusterState), "remove one of the two flags")
		}
		if known == nil {
			o.before = []listing{list(c.DataDir), list(c.WALDir)}
		}
		if o.file, err = openSource(progress.WithLogger(ctx, c.Logger), c.RestoreSnapshot); err == nil {
			o.digest = c.restored(o.file.Digest())
		}
	default:
		o.digest, err = digestOf(c.RestoreSnapshot)
		o.digest = c.restored(o.digest)
		if errors.Is(err, fs.ErrNotExist) && known.Snapshot != "" {
			o.digest, err = known.Snapshot, nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("--restore-snapshot: %w", err)
	}
	if staged && known != nil && known.Founded && known.Snapshot != o.digest {
		return nil, hint.Add(fmt.Errorf("the data in %s was not restored from the snapshot in its directory %s", c.DataDir, filepath.Dir(StagedSnapshot)), "delete that directory to keep the data, or move everything else away to restore the snapshot")
	}
	return o, nil
}

// A member without data also restores the snapshot in this file, even without the
// flag; the other files contain its --restore-id and --restore-replaces. All are in the data directory,
// because kubeadm writes the command line of a static pod, and the container cannot
// see anything outside the data directory. As with the flag, existing data must come
// from that snapshot.
const (
	StagedSnapshot = "restore/snapshot.db"
	StagedID       = "restore/id"
	stagedReplaces = "restore/replaces"
)

// takeStaged uses a staged snapshot or prepared store, if there is one, as if it was passed by the
// flags.
func (c *Config) takeStaged() (staged bool, err error) {
	path := filepath.Join(c.DataDir, StagedSnapshot)
	if isPrepared(filepath.Dir(path)) {
		path = filepath.Dir(path)
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	c.RestoreSnapshot = path
	for name, flag := range map[string]*string{StagedID: &c.RestoreID, stagedReplaces: &c.RestoreReplaces} {
		value, err := os.ReadFile(filepath.Join(c.DataDir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, fmt.Errorf("read the staged restore: %w", err)
		}
		*flag = strings.TrimSpace(string(value))
	}
	return true, nil
}

func parseClusterIDs(text string) ([]uint64, error) {
	var ids []uint64
	for _, field := range strings.Fields(strings.ReplaceAll(text, ",", " ")) {
		id, err := strconv.ParseUint(field, 16, 64)
		if err != nil {
			return nil, hint.Add(fmt.Errorf("--restore-replaces: %q is not a cluster ID", field), "write the IDs in hexadecimal, with commas between them")
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// restored returns the identity of a cluster that is restored from a snapshot.
func (c *Config) restored(digest string) string {
	if c.RestoreID == "" {
		return digest
	}
	sum := sha256.Sum256([]byte(digest + " " + c.RestoreID))
	return hex.EncodeToString(sum[:])
}

// apply makes the member start from the snapshot.
func (o *origin) apply(config *replica.Config) {
	if o == nil {
		return
	}
	config.Cluster = config.Cluster.FromSnapshot(o.digest)
	config.Restore = &replica.Restore{Snapshot: o.digest, Replaces: o.replaces, Build: func(ctx context.Context, dir string, options machine.Options) error {
		options.CacheBytes = restoreCacheBytes
		return o.file.Restore(progress.WithLogger(ctx, options.Logger), dir, options)
	}}
}

// explain returns the error of a failed start. The checksum of a snapshot is verified while it is
// restored, so what a damaged one has caused in the directories is removed again.
func (o *origin) explain(err error) error {
	if o == nil || !errors.Is(err, etcdsnap.ErrChecksum) {
		return err
	}
	for _, dir := range o.before {
		err = errors.Join(err, dir.removeNew())
	}
	return fmt.Errorf("--restore-snapshot: %w", err)
}

// listing is the content of a directory at one time.
type listing struct {
	dir   string
	names []string
	err   error
}

func list(dir string) listing {
	entries, err := os.ReadDir(dir)
	l := listing{dir: dir, err: err}
	for _, entry := range entries {
		l.names = append(l.names, entry.Name())
	}
	return l
}

func (l listing) removeNew() error {
	missing, now := errors.Is(l.err, fs.ErrNotExist), list(l.dir)
	if known := l.err == nil || missing; !known || len(now.names) == 0 {
		return nil
	}
	for _, name := range now.names {
		if slices.Contains(l.names, name) {
			continue
		}
		if err := os.RemoveAll(filepath.Join(l.dir, name)); err != nil {
			return err
		}
	}
	if missing {
		return os.Remove(l.dir)
	}
	return nil
}

func (o *origin) close() {
	if o != nil && o.file != nil {
		_ = o.file.Close() // it was only read
	}
}
