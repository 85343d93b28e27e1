package etcdsnap

import (
	"context"

	"go.etcd.io/etcd/server/v3/storage/schema"

	"muster/kvserver/internal/store/mvcc"
	"muster/kvserver/report"
)

// InUse returns the bytes that count for the quota of a member that is restored from the snapshot.
// revision is as in Changes.
func (f *File) InUse(ctx context.Context, revision int64) (int64, error) {
	r, tally := &reader{ctx: ctx}, &report.Tally{}
	keys := func() error {
		tally.Compacted = max(revision, r.compacted)
		return r.each(schema.Key, func(key, value []byte) error {
			rev, tombstone, err := parseRevision(key)
			if err != nil {
				return err
			}
			record, err := mvcc.ParseRecord(value)
			if tombstone {
				value = nil
			}
			tally.Add(record.Key, rev.Main, len(value), record.Lease != 0)
			return err
		})
	}
	leases := func() error {
		return r.each(schema.Lease, func(_, _ []byte) error { tally.Leases++; return nil })
	}
	err := r.take(f, r.meta, keys, leases)
	return tally.Bytes(), err
}
