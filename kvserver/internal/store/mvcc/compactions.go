package mvcc

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
)

// keptHashes is the number of compactions whose hash is kept; the same as in etcd
// (server/storage/mvcc/hash.go).
const keptHashes = 10

// compaction is one that was committed.
type compaction struct {
	rev    int64
	before int64 // the compacted revision until then
}

// compactions stores the hash of the keys at each compaction: at the revision of the
// compaction, over what the previous compaction had left. All members compact at the
// same revisions, so these hashes can be compared whatever each member has applied
// since.
//
// The hash can be computed only until the compaction is purged; until then the
// compaction waits here.
type compactions struct {
	mu      sync.Mutex
	pending []compaction // by revision
	hashes  []KVHash     // by revision; Current is not set
}

// add notes compactions that were committed, and forgets the oldest of those
// that are waiting or remembered.
func (c *compactions) add(committed []compaction) {
	if len(committed) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending = append(c.pending, committed...)
	for len(c.pending)+len(c.hashes) > keptHashes {
		if len(c.hashes) > 0 && c.hashes[0].Revision < c.pending[0].rev {
			c.hashes = slices.Delete(c.hashes, 0, 1)
		} else {
			c.pending = slices.Delete(c.pending, 0, 1)
		}
	}
}

// forgetBefore drops the waiting compactions before a revision, as a restart does.
func (c *compactions) forgetBefore(rev int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending = slices.DeleteFunc(c.pending, func(p compaction) bool { return p.rev < rev })
}

// hash returns what is remembered of a compaction at rev.
func (c *compactions) hash(rev int64) (KVHash, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i, found := slices.BinarySearchFunc(c.hashes, rev, func(h KVHash, rev int64) int { return cmp.Compare(h.Revision, rev) })
	if !found {
		return KVHash{}, false
	}
	return c.hashes[i], true
}

func (c *compactions) all() []KVHash {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.hashes)
}

// pin returns the store as it was before the first waiting compaction that is wanted; nil when there is
// none. The snapshot may show a later head, but the compaction is not purged yet.
func (c *compactions) pin(s *Store, wanted func(rev int64) bool) *PinnedView {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, each := range c.pending {
		if wanted(each.rev) {
			return s.pin(Head{Current: each.rev, Compacted: each.before})
		}
	}
	return nil
}

// settle remembers the hash of a compaction, which no longer waits.
func (c *compactions) settle(h KVHash) {
	c.mu.Lock()
	defer c.mu.Unlock()
	waiting := len(c.pending)
	c.pending = slices.DeleteFunc(c.pending, func(p compaction) bool { return p.rev == h.Revision })
	if len(c.pending) == waiting {
		return // forgotten meanwhile, or computed by somebody else
	}
	i, _ := slices.BinarySearchFunc(c.hashes, h.Revision, func(k KVHash, rev int64) int { return cmp.Compare(k.Revision, rev) })
	c.hashes = slices.Insert(c.hashes, i, h)
}

// CompactionHashes are the hashes of the last compactions, by revision; see
// HashKV. Current is not set in them. They are forgotten when the store is
// closed. Those that were not needed yet are computed.
func (s *Store) CompactionHashes(ctx context.Context) ([]KVHash, error) {
	defer s.cache.beginScan()()
	if err := s.hashCompactions(ctx, func(int64) bool { return true }); err != nil {
		return nil, err
	}
	return s.compactions.all(), nil
}

// hashCompactions computes the hashes of the waiting compactions that are wanted.
func (s *Store) hashCompactions(ctx context.Context, wanted func(rev int64) bool) error {
	if err := s.completeSums(ctx); err != nil {
		return fmt.Errorf("compute missing sums: %w", err)
	}
	for {
		view := s.compactions.pin(s, wanted)
		if view == nil {
			return nil
		}
		h, err := view.hashCompaction(ctx, view.head.Current)
		if closeErr := view.Close(); err == nil {
			err = closeErr
		}
		if err != nil {
			return fmt.Errorf("hash the keys at compaction %d: %w", view.head.Current, err)
		}
		s.compactions.settle(h)
	}
}

// hashCompaction is the hash of a compaction at rev of what the view has.
func (v *PinnedView) hashCompaction(ctx context.Context, rev int64) (KVHash, error) {
	keptAt, err := v.keptByCompaction(ctx, rev)
	if err != nil {
		return KVHash{}, err
	}
	hash := newHasher(v)
	if err := hash.addHistory(ctx, rev, keptAt); err != nil {
		return KVHash{}, err
	}
	return KVHash{Hash: hash.sum, Revision: rev, Compacted: v.head.Compacted}, nil
}

// keptByCompaction is keptAt for the hash of a compaction. It differs where no
// key is left: a deletion at the very revision is a change to keep, too.
func (v *PinnedView) keptByCompaction(ctx context.Context, rev int64) (_ int64, err error) {
	history, err := v.openHistory(ctx, rev, rev)
	if err != nil {
		return 0, err
	}
	defer func() { err = closeIter(history.it, err) }()
	for {
		change, ok, err := history.next()
		if err != nil {
			return 0, err
		}
		if !ok {
			return v.keptAt(ctx, rev)
		}
		if change.kind == kindTombstone {
			return rev, nil
		}
	}
}
