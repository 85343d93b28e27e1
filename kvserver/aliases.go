package kvserver

import (
	"context"

	"muster/kvserver/internal/backup/etcdsnap"
)

type (
	// SnapshotFile is an open snapshot in etcd's format.
	SnapshotFile = etcdsnap.File
	// SnapshotChanges say how a restored state differs from its snapshot.
	SnapshotChanges = etcdsnap.Changes
)

// OpenSnapshot opens a snapshot and compares its content with its checksum, for which it reads all of it.
func OpenSnapshot(ctx context.Context, path string) (*SnapshotFile, error) {
	return etcdsnap.Open(ctx, path)
}

// OpenUnverifiedSnapshot opens a snapshot, and leaves the comparison with its checksum to the restore.
func OpenUnverifiedSnapshot(ctx context.Context, path string) (*SnapshotFile, error) {
	return etcdsnap.OpenUnverified(ctx, path)
}
