package etcdsnap

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"os"
	"slices"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/server/v3/storage/schema"

	"muster/kvserver/internal/backup/boltfile"
	"muster/kvserver/internal/base/progress"
	"muster/kvserver/internal/store/mvcc"
	"muster/kvserver/report"
)

// An excerpt is a snapshot with all buckets of another one, but only some of its keys.

// WriteSequel writes the excerpt with the changes after a revision.
func (f *File) WriteSequel(ctx context.Context, after int64, to io.Writer) error {
	r := &reader{ctx: ctx}
	return r.take(f, r.meta, func() error {
		if r.compacted > after { // deletions may be gone
			return fmt.Errorf("the changes after revision %d: %w", after, mvcc.ErrCompacted)
		}
		return r.excerpt(to, func(keys *bbolt.Bucket, b *boltfile.Builder) (err error) {
			cursor := keys.Cursor()
			for key, value := cursor.Seek(revisionKey(mvcc.Revision{Main: after + 1}, false)); key != nil && err == nil; key, value = cursor.Next() {
				err = b.Put(key, value)
			}
			return err
		})
	})
}

// Describe returns what a snapshot holds, and writes an excerpt with current values that Kubernetes has
// encrypted: as many as fit into a twentieth of its size, and one for each further name of a key.
func (f *File) Describe(ctx context.Context, to io.Writer) (report.Snapshot, error) {
	info, err := os.Stat(f.path)
	if err != nil {
		return report.Snapshot{}, err
	}
	r := &reader{ctx: ctx}
	c := census{Snapshot: report.Snapshot{SHA256: f.digest, Size: info.Size()}, current: map[string]*encrypted{}}
	err = r.take(f, r.meta, func() error { return c.count(r) }, func() error {
		sample := c.sample(max(c.Size/20, 1<<20))
		return r.excerpt(to, func(_ *bbolt.Bucket, b *boltfile.Builder) error {
			for _, e := range sample {
				if err := b.Put(e.revision, e.record); err != nil {
					return err
				}
			}
			return nil
		})
	})
	return c.Snapshot, err
}

func (r *reader) excerpt(to io.Writer, keys func(*bbolt.Bucket, *boltfile.Builder) error) error {
	content := func(b *boltfile.Builder) error {
		return r.tx.ForEach(func(name []byte, bucket *bbolt.Bucket) error {
			if b.Bucket(name); bytes.Equal(name, schema.Key.Name()) {
				return keys(bucket, b)
			}
			return bucket.ForEach(b.Put)
		})
	}
	layout, err := boltfile.Measure(content)
	if err != nil {
		return err
	}
	return withChecksum(to, func(w io.Writer) error { return layout.Write(w, content) })
}

// encrypted is valid while its transaction is open.
type encrypted struct{ revision, record, keyName []byte }

type census struct {
	report.Snapshot
	// current has the keys that exist; nil for a value that is not encrypted.
	current map[string]*encrypted
}

func (c *census) count(r *reader) error {
	if _, err := r.required(schema.Key); err != nil {
		return err
	}
	hash, meter := crc32.New(crc32.MakeTable(crc32.Castagnoli)), progress.Begin(r.ctx, "reading the snapshot", c.Size)
	err := r.tx.ForEach(func(name []byte, bucket *bbolt.Bucket) error {
		hash.Write(name)
		return bucket.ForEach(func(key, value []byte) error {
			hash.Write(key)
			hash.Write(value)
			meter.Add(int64(len(key) + len(value)))
			if err := r.ctx.Err(); err != nil || !bytes.Equal(name, schema.Key.Name()) {
				return err
			}
			return c.add(key, value)
		})
	})
	c.Revision, c.Keys, c.Hash = max(c.Revision, r.compacted, report.EmptyRevision), len(c.current), fmt.Sprintf("%x", hash.Sum32())
	c.StorageVersion = string(r.tx.Bucket(schema.Meta.Name()).Get(schema.MetaStorageVersionName))
	return err
}

func (c *census) add(revision, value []byte) error {
	rev, tombstone, err := parseRevision(revision)
	if err != nil {
		return err
	}
	record, err := mvcc.ParseRecord(value)
	if err != nil {
		return err
	}
	c.Revision = rev.Main
	switch key := string(record.Key); {
	case tombstone || key == "": // etcdutl leaves a record without a key
		delete(c.current, key)
	case bytes.HasPrefix(record.Value, []byte("k8s:enc:")):
		fields := bytes.SplitN(record.Value, []byte(":"), 6) // k8s:enc:PROVIDER:VERSION:NAME:DATA
		c.current[key] = &encrypted{revision, value, bytes.TrimSuffix(record.Value, fields[len(fields)-1])}
	default:
		c.current[key] = nil
	}
	return nil
}

// sample prefers the oldest values, whose keys are the most likely to be gone.
func (c *census) sample(budget int64) (chosen []*encrypted) {
	all := slices.DeleteFunc(slices.Collect(maps.Values(c.current)), func(e *encrypted) bool { return e == nil })
	slices.SortFunc(all, func(a, b *encrypted) int { return bytes.Compare(a.revision, b.revision) })
	named := map[string]bool{}
	for _, e := range all {
		if budget -= int64(len(e.record)); budget >= 0 || !named[string(e.keyName)] {
			chosen, named[string(e.keyName)] = append(chosen, e), true
		}
	}
	return chosen
}
