package snapshot

import (
	"bufio"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"math"
	"os"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
)

// Bump writes the snapshot from, of which Check has said what it holds, to the
// file to, as one whose history is compacted up to a revision that is higher by
// so many. The keys are the same. A cluster that is created from it gives none of
// the revisions up to that one to another change, and answers a client that asks
// for them that they are compacted: such a client reads everything again instead of keeping keys that no longer exist (etcd issue 16028, and
// "etcdutl snapshot restore --bump-revision --mark-compacted").
//
// The alarms and a downgrade are left out: they are about members that this cluster does not have.
//
// One snapshot and one number always give the same file. Errors are those of
// reading and writing, the context's, or say that there is no such revision.
func Bump(ctx context.Context, from string, saved Contents, by int64, to string) error {
	if by < 0 || by > math.MaxInt64-saved.Revision {
		return fmt.Errorf("revision %d cannot be increased by %d", saved.Revision, by)
	}
	return rewrite(ctx, from, saved, to, func(tx *bbolt.Tx) error { return markCompacted(tx, saved.Revision+by) })
}

// Disarm is Bump that only leaves out the alarms and a downgrade: the revision and the history stay.
func Disarm(ctx context.Context, from string, saved Contents, to string) error {
	return rewrite(ctx, from, saved, to, func(*bbolt.Tx) error { return nil })
}

// HasAlarms reports whether an alarm was raised when a snapshot was saved that Check has accepted.
func HasAlarms(path string) (found bool, err error) {
	db, err := bbolt.Open(path, 0o400, &bbolt.Options{ReadOnly: true})
	if err != nil {
		return false, fmt.Errorf("read %s: %w", path, err)
	}
	defer db.Close() //nolint:errcheck // it was only read
	err = db.View(func(tx *bbolt.Tx) error {
		found = firstAlarm(tx) != nil
		return nil
	})
	return found, err
}

func firstAlarm(tx *bbolt.Tx) (key []byte) {
	if alarms := tx.Bucket(schema.Alarm.Name()); alarms != nil {
		key, _ = alarms.Cursor().First()
	}
	return key
}

// rewrite writes a changed copy of a snapshot, without alarms and without a downgrade.
func rewrite(ctx context.Context, from string, saved Contents, to string, change func(*bbolt.Tx) error) error {
	if err := copyDatabase(ctx, from, saved.Size-sha256.Size, to); err != nil {
		return err
	}
	err := update(to, func(tx *bbolt.Tx) error {
		for key := firstAlarm(tx); key != nil; key = firstAlarm(tx) {
			if err := tx.Bucket(schema.Alarm.Name()).Delete(key); err != nil {
				return err
			}
		}
		// etcd then raises the version of the cluster to its own again.
		if cluster := tx.Bucket(schema.Cluster.Name()); cluster != nil {
			if err := cluster.Delete(schema.ClusterDowngradeKeyName); err != nil {
				return err
			}
		}
		return change(tx)
	})
	if err != nil {
		return fmt.Errorf("write %s: %w", to, err)
	}
	return appendChecksum(ctx, to)
}

func copyDatabase(ctx context.Context, from string, size int64, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	return withFile(to, os.O_CREATE|os.O_EXCL, func(f *os.File) error {
		_, err := io.Copy(f, untilDone{ctx, io.LimitReader(source, size)})
		return err
	})
}

// markCompacted writes what is there when a compaction is over. Where nothing of
// a later revision follows, a server goes on from that one.
func markCompacted(tx *bbolt.Tx, revision int64) error {
	meta, value := tx.Bucket(schema.Meta.Name()), mvcc.RevToBytes(mvcc.Revision{Main: revision}, mvcc.NewRevBytes())
	for _, name := range [][]byte{schema.ScheduledCompactKeyName, schema.FinishedCompactKeyName} {
		if err := meta.Put(name, value); err != nil {
			return err
		}
	}
	return nil
}

// update changes a database. The array of free pages gives the same pages each time, and no
// more are added than are needed.
func update(path string, change func(*bbolt.Tx) error) error {
	db, err := bbolt.Open(path, fileMode, &bbolt.Options{NoFreelistSync: true, FreelistType: bbolt.FreelistArrayType})
	if err != nil {
		return err
	}
	db.AllocSize = 0
	err = db.Update(change)
	if closed := db.Close(); err == nil {
		err = closed
	}
	return err
}

func appendChecksum(ctx context.Context, path string) error {
	return withFile(path, 0, func(f *os.File) error {
		sum := sha256.New()
		if _, err := io.Copy(sum, bufio.NewReaderSize(untilDone{ctx, f}, 1<<20)); err != nil {
			return err
		}
		_, err := f.Write(sum.Sum(nil))
		return err
	})
}

// withFile opens a file for reading and writing, and closes it after do.
func withFile(path string, flag int, do func(*os.File) error) error {
	f, err := os.OpenFile(path, os.O_RDWR|flag, fileMode)
	if err != nil {
		return err
	}
	err = do(f)
	if closed := f.Close(); err == nil {
		err = closed
	}
	return err
}
