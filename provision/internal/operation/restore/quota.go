package restore

import (
	"context"
	"encoding/binary"
	"fmt"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/report"
	"muster/provision/snapshot"
)

// inUse returns the bytes that the restored cluster counts for its quota.
func (s *validation) inUse(ctx context.Context, ofEtcd bool) (int64, error) {
	var compacted int64
	if s.plan.begins() > s.snapshot.Saved.Revision {
		compacted = s.plan.begins()
	}
	switch {
	case s.snapshot.File == "": // only musterd is restored from a file on a host
		return s.tools.InUse(ctx, s.observer.Sources(), s.snapshot.held, compacted)
	case ofEtcd:
		return defragmentedSize(s.snapshot.File)
	}
	return MusterdSize(s.snapshot.File, compacted)
}

// viewChecked reads a snapshot that snapshot.Check has accepted.
func viewChecked(path string, read func(*bbolt.Tx) error) error {
	db, err := bbolt.Open(path, 0o400, &bbolt.Options{ReadOnly: true})
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	defer db.Close() //nolint:errcheck // it was only read
	return db.View(read)
}

// MusterdSize is what musterd prepare --in-use prints on a host.
func MusterdSize(path string, compacted int64) (int64, error) {
	own, err := snapshot.CompactedRevision(path)
	if err != nil {
		return 0, err
	}
	tally := &report.Tally{Compacted: max(own, compacted)}
	err = viewChecked(path, func(tx *bbolt.Tx) error {
		if leases := tx.Bucket(schema.Lease.Name()); leases != nil {
			tally.Leases = leases.Stats().KeyN
		}
		return tx.Bucket(schema.Key.Name()).ForEach(func(revision, record []byte) error {
			var kv mvccpb.KeyValue
			if err := proto.Unmarshal(record, &kv); err != nil {
				return err
			}
			if kv.ModRevision == 0 { // a deletion has only its key
				record = nil
			}
			tally.Add(kv.Key, int64(binary.BigEndian.Uint64(revision)), len(record), kv.Lease != 0)
			return nil
		})
	})
	return tally.Bytes(), err
}

// defragmentedSize returns the size of etcd's database without free pages. It packs the records as a defragmentation
// does. Compacted history counts, because etcd removes it only at its next compaction.
func defragmentedSize(path string) (size int64, err error) {
	const page, filled, header, fixedPages = 4096, 4096 * 9 / 10, 16, 8
	size = fixedPages * page
	err = viewChecked(path, func(tx *bbolt.Tx) error {
		return tx.ForEach(func(_ []byte, bucket *bbolt.Bucket) error {
			leaf, records := header, 0
			end := func(key []byte) {
				size += int64((leaf+page-1)/page*page + (header+len(key))*page/filled) // with its entry in a branch
				leaf, records = header, 0
			}
			defer end(nil)
			return bucket.ForEach(func(key, value []byte) error {
				record := header + len(key) + len(value)
				if records >= 2 && leaf+record > filled {
					end(key)
				}
				leaf, records = leaf+record, records+1
				return nil
			})
		})
	})
	return size, err
}
