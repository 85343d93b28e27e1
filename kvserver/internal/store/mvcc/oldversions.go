package mvcc

import (
	"context"
	"errors"
)

// OldVersions calls fn for each change that has replaced or deleted a version, in order, with the bytes of InUse that
// a compaction of the change frees. It begins after the given revision or after the compacted one, whichever is later,
// and returns the revision at which it has ended. It reads no value.
func (s *Store) OldVersions(ctx context.Context, after int64, fn func(rev, bytes int64)) (last int64, err error) {
	defer s.cache.beginScan()()
	view := s.Pin()
	defer func() { err = errors.Join(err, view.Close()) }()
	versions, err := view.openVersions(ctx)
	if err != nil {
		return 0, err
	}
	defer func() { err = closeIter(versions.it, err) }()
	return view.head.Current, view.eachChange(ctx, max(after, view.head.Compacted, 0)+1, view.head.Current, func(c historyRecord) error {
		if c.kind == kindCreate {
			return nil
		}
		if err := versions.find(c); err != nil {
			return err
		}
		var bytes int64
		if c.kind == kindTombstone {
			bytes = versionSize(c.key, 0)
		}
		if versions.it.Next() { // the previous version, which a restored store can lack
			bytes += versionSize(c.key, versions.size())
		}
		fn(c.rev.Main, bytes)
		return versions.it.Error()
	})
}
