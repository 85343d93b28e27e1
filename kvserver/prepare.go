package kvserver

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/disk"
	"muster/kvserver/hint"
	"muster/kvserver/internal/backup/etcdsnap"
	"muster/kvserver/internal/base/progress"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/internal/store/mvcc"
	"muster/kvserver/report"
)

// A prepared directory has a store and, once that is complete, a record. On disk: do not change.
const (
	preparedStore  = "store"
	preparedRecord = "prepared.json"
	preparedFormat = 1
)

// WithProgress returns a context in which long work on snapshots and backups logs how far it is.
func WithProgress(ctx context.Context, logger *slog.Logger) context.Context {
	return progress.WithLogger(ctx, logger)
}

// Prepare builds the store of a new member from a snapshot. A member whose RestoreSnapshot is that
// directory starts without reading the data.
func Prepare(ctx context.Context, snapshot, dir string, changes etcdsnap.Changes) (report.Prepared, error) {
	lock, err := claim(dir)
	if err != nil {
		return report.Prepared{}, err
	}
	defer lock.Close()
	store := filepath.Join(dir, preparedStore)
	if err := buildStore(ctx, snapshot, store, changes); err != nil {
		return report.Prepared{}, errors.Join(err, os.RemoveAll(store))
	}
	prepared, err := measureStore(ctx, store)
	if err != nil {
		return prepared, fmt.Errorf("read the new database: %w", err)
	}
	text, err := json.Marshal(prepared)
	if err != nil {
		return prepared, err
	}
	return prepared, disk.WriteFile(vfs.Default, filepath.Join(dir, preparedRecord), text)
}

// claim waits for the process of an interrupted run, and removes what that has built.
func claim(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	lock, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	_ = syscall.Flock(int(lock.Fd()), syscall.LOCK_EX) // a file system without locks must not prevent a restore
	if err := errors.Join(os.RemoveAll(filepath.Join(dir, preparedRecord)), os.RemoveAll(filepath.Join(dir, preparedStore))); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return lock, nil
}

// buildStore returns at the first failed write, which Pebble would repeat without end.
func buildStore(ctx context.Context, snapshot, dir string, changes etcdsnap.Changes) error {
	file, err := etcdsnap.OpenUnverified(ctx, snapshot)
	if err != nil {
		return err
	}
	ended := make(chan error, 1)
	end := func(err error) {
		select {
		case ended <- err:
		default:
		}
	}
	go func() {
		options := machine.Options{FS: disk.NewWatch(vfs.Default, end), OnFatal: end, CacheBytes: restoreCacheBytes}
		end(errors.Join(file.RestoreWith(ctx, dir, options, changes), file.Close()))
	}()
	return <-ended
}

func measureStore(ctx context.Context, dir string) (_ report.Prepared, err error) {
	store, err := mvcc.Open(dir, mvcc.Options{MustExist: true, ReadOnly: true, CacheBytes: restoreCacheBytes})
	if err != nil {
		return report.Prepared{}, err
	}
	view := store.Pin()
	defer func() { err = errors.Join(err, view.Close(), store.Close()) }()
	all, err := view.Range(ctx, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, CountOnly: true})
	if err != nil {
		return report.Prepared{}, err
	}
	hash, err := view.HashKV(ctx, 0)
	return report.Prepared{Format: preparedFormat, Revision: hash.Revision, Keys: all.Count, Hash: hash.Hash}, err
}

// preparedDir is the source of a restore that Prepare has written.
type preparedDir struct{ path, digest string }

func isPrepared(path string) bool {
	_, err := os.Stat(filepath.Join(path, preparedRecord))
	return err == nil
}

func openPrepared(path string) (preparedDir, error) {
	var record report.Prepared
	text, err := os.ReadFile(filepath.Join(path, preparedRecord))
	if err == nil {
		err = json.Unmarshal(text, &record)
	}
	if err != nil {
		return preparedDir{}, fmt.Errorf("read the prepared database in %s: %w", path, err)
	}
	if record.Format != preparedFormat {
		return preparedDir{}, hint.Add(fmt.Errorf("the prepared database in %s has format %d", path, record.Format),
			"use the release that has begun the restore")
	}
	return preparedDir{path, fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, record.Revision, record.Keys, record.Hash)))}, nil
}

func (p preparedDir) Digest() string { return p.digest }

func (preparedDir) Close() error { return nil }

// Restore links the files, so that an interrupted start finds them again.
func (p preparedDir) Restore(_ context.Context, dir string, options machine.Options) error {
	return machine.LinkStore(options.FS, filepath.Join(p.path, preparedStore), dir)
}
