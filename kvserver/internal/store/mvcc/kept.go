package mvcc

import (
	"context"
	"hash/maphash"
)

// eachKept calls fn with the changes after the compacted revision, and before them with
// the older ones that no change up to it has replaced. Of the older deletions, only those at the
// compacted revision itself remain. It reads only the history, and the purge has no influence on it.
func (v *PinnedView) eachKept(ctx context.Context, fn func(historyRecord) error) error {
	replaced, err := v.findReplaced(ctx, v.head.Compacted, replacedPortion)
	if err != nil {
		return err
	}
	compacted, place := v.head.Compacted, -1
	return v.eachChange(ctx, 1, v.head.Current, func(c historyRecord) error {
		place++
		if c.rev.Main <= compacted && (c.kind == kindTombstone && c.rev.Main < compacted || replaced.has(place, c)) {
			return nil
		}
		return fn(c)
	})
}

// replacedPortion is the number of keys that findReplaced keeps in memory: about 16 MiB.
const replacedPortion = 1 << 18

// replaced knows the compacted changes whose keys have changed again.
type replaced struct {
	names keyNames
	// last has the last change of each key of a portion.
	last map[[2]uint64]Revision
	// marks has the result of the earlier portions: one bit for each place in the history.
	marks []uint64
	// bump is the last put of nothing under the empty key. etcdutl writes one when it raises the revision
	// of a snapshot, and its history record does not say that it replaces another one.
	bump Revision
}

// keyNames stands for a key with 128 bits of its hashes.
type keyNames [2]maphash.Seed

func (n keyNames) of(key []byte) [2]uint64 {
	return [2]uint64{maphash.Bytes(n[0], key), maphash.Bytes(n[1], key)}
}

func (r *replaced) has(place int, c historyRecord) bool {
	if len(c.key) == 0 {
		return c.rev != r.bump
	}
	if place/64 < len(r.marks) && r.marks[place/64]&(1<<(place%64)) != 0 {
		return true
	}
	return len(r.last) > 0 && compareRevisions(r.last[r.names.of(c.key)], c.rev) > 0
}

// findReplaced reads the changes up to keptAt whose previous versions may not be purged yet.
func (v *PinnedView) findReplaced(ctx context.Context, keptAt int64, portion int) (*replaced, error) {
	r := &replaced{names: keyNames{maphash.MakeSeed(), maphash.MakeSeed()}, last: map[[2]uint64]Revision{}}
	compacted := v.head.Compacted
	if compacted <= 0 {
		return r, nil
	}
	purge, err := readPurgeState(v.reader)
	if err != nil {
		return nil, err
	}
	versions, err := v.openVersions(ctx)
	if err != nil {
		return nil, err
	}
	r.bump, _, err = versions.newest(nil, keptAt)
	if err := closeIter(versions.it, err); err != nil {
		return nil, err
	}
	return r, v.eachChange(ctx, max(purge.done, 1), keptAt, func(c historyRecord) error {
		if c.kind == kindCreate && c.rev.Main != compacted { // it can replace only a deletion
			return nil
		}
		if r.last[r.names.of(c.key)] = c.rev; len(r.last) < portion {
			return nil
		}
		return v.markReplaced(ctx, r)
	})
}

// markReplaced ends a portion.
func (v *PinnedView) markReplaced(ctx context.Context, r *replaced) error {
	defer clear(r.last)
	place := -1
	return v.eachChange(ctx, 1, v.head.Compacted, func(c historyRecord) error {
		if place++; place/64 == len(r.marks) {
			r.marks = append(r.marks, 0)
		}
		if r.has(place, c) {
			r.marks[place/64] |= 1 << (place % 64)
		}
		return nil
	})
}
