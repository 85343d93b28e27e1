package verify

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"go.etcd.io/etcd/server/v3/lease"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"muster/provision/snapshot"
)

// loadInProcess opens a snapshot with the store of etcd, as "etcdutl hashkv" does. It needs no
// server. The store writes to its file, so it gets a copy in dir.
func loadInProcess(ctx context.Context, file, dir string) (_ loaded, err error) {
	contents, err := snapshot.Check(ctx, file)
	if err != nil {
		return loaded{}, err
	}
	copied := filepath.Join(dir, "copy.db")
	if err := snapshot.Disarm(ctx, file, contents, copied); err != nil {
		return loaded{}, fmt.Errorf("copy %s: %w", file, err)
	}
	defer func() {
		if cause := recover(); cause != nil { // the store reports invalid data in this way
			err = fmt.Errorf("load %s: %w: %v", file, snapshot.ErrDatabase, cause)
		}
	}()
	log := zap.NewNop().WithOptions(zap.WithFatalHook(zapcore.WriteThenPanic))
	database := backend.NewDefaultBackend(log, copied)
	store := mvcc.NewStore(log, database, &lease.FakeLessor{}, mvcc.StoreConfig{})
	hash, _, err := store.HashStorage().HashByRev(contents.Revision)
	if err := errors.Join(err, store.Close(), database.Close()); err != nil {
		return loaded{}, fmt.Errorf("hash the keys of %s: %w", file, err)
	}
	return loaded{contents, hash.Hash, hash.CompactRevision}, nil
}
