package machine

import (
	"context"

	"github.com/cockroachdb/pebble/v2"

	"muster/kvserver/internal/store/mvcc"
	"muster/kvserver/internal/store/v2tree"
)

// Space reports the size of the store, and frees unused space.
type Space struct{ m *Machine }

// Space of the machine's store.
func (m *Machine) Space() Space { return Space{m: m} }

// Size is the space the store takes on disk, in bytes, and never below InUseWithV2:
// what compression saves and what was not flushed yet is counted as if it were
// there, so that Size reaches a quota no later than InUse does.
func (s Space) Size() int64 {
	g, err := s.m.stores.acquire()
	if err != nil {
		return 0
	}
	defer g.release()
	return max(g.store.DiskUsage(), inUseWithV2(g.store))
}

// InUse returns the size in bytes of the leases and of the keys with their retained
// history. The quota limits it. It shrinks while compacted history is removed, so
// members that have applied the same entries may differ for a while. The call is cheap.
func (s Space) InUse() int64 {
	g, err := s.m.stores.acquire()
	if err != nil {
		return 0
	}
	defer g.release()
	return g.store.InUse()
}

// InUseWithV2 is InUse with the disk space of version 2's data, which no quota
// bounds.
func (s Space) InUseWithV2() int64 {
	g, err := s.m.stores.acquire()
	if err != nil {
		return 0
	}
	defer g.release()
	return inUseWithV2(g.store)
}

func inUseWithV2(store *mvcc.Store) int64 {
	begin, end := []byte(v2tree.Prefix), prefixEnd([]byte(v2tree.Prefix))
	// The estimate counts whole blocks, which may have large values of version 3.
	if !hasKeys(store.DB(), begin, end) {
		return store.InUse()
	}
	v2, err := store.DB().EstimateDiskUsage(begin, end)
	if err != nil {
		v2 = 0 // a damaged table, which others report
	}
	return store.InUse() + int64(v2)
}

func hasKeys(r pebble.Reader, begin, end []byte) bool {
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: begin, UpperBound: end})
	if err != nil {
		return false
	}
	found := it.First()
	return it.Close() == nil && found
}

// ScrubStep deletes some of the versions that became unreadable by a compaction; see
// mvcc.Store.ScrubStep. Call it until done after every compaction and after Open, at
// a rate that leaves capacity for requests.
func (s Space) ScrubStep(ctx context.Context, limit int) (done bool, err error) {
	s.m.purging.Lock()
	defer s.m.purging.Unlock()
	g, err := s.m.stores.acquire()
	if err != nil {
		return false, err
	}
	defer g.release()
	return g.store.ScrubStep(ctx, limit)
}

// Scrub removes all versions that compactions have made unreadable, without a pause.
func (s Space) Scrub(ctx context.Context) error {
	const versionsOfStep = 50_000
	for ctx.Err() == nil {
		if done, err := s.ScrubStep(ctx, versionsOfStep); done || err != nil {
			return err
		}
	}
	return ctx.Err()
}

// NumberStep is mvcc.Store.NumberStep.
func (s Space) NumberStep(ctx context.Context) (done bool, err error) {
	s.m.purging.Lock()
	defer s.m.purging.Unlock()
	g, err := s.m.stores.acquire()
	if err != nil {
		return false, err
	}
	defer g.release()
	return g.store.NumberStep(ctx)
}

// Reclaim frees the disk space of the versions that ScrubStep has removed; see
// mvcc.Store.Reclaim.
func (s Space) Reclaim(ctx context.Context) error {
	g, err := s.m.stores.acquire()
	if err != nil {
		return err
	}
	defer g.release()
	return g.store.Reclaim(ctx)
}

// ReclaimWhenWorthwhile is Reclaim when much of the disk space is unused. It
// costs little to ask again and again.
func (s Space) ReclaimWhenWorthwhile(ctx context.Context) error {
	g, err := s.m.stores.acquire()
	if err != nil {
		return err
	}
	defer g.release()
	return g.store.ReclaimWhenWorthwhile(ctx)
}

// Observe sets the function that is told of each change of a key while it is applied. The rules for
// fn are those of Observer.
func (s Space) Observe(fn func(mvcc.Written)) {
	s.m.observing.Lock()
	defer s.m.observing.Unlock()
	s.m.spaceObserver = fn
}

// Purged is mvcc.Store.Purged.
func (s Space) Purged() int64 {
	g, err := s.m.stores.acquire()
	if err != nil {
		return 0
	}
	defer g.release()
	return g.store.Purged()
}

// OldVersions is mvcc.Store.OldVersions.
func (s Space) OldVersions(ctx context.Context, after int64, fn func(rev, bytes int64)) (last int64, err error) {
	g, err := s.m.stores.acquire()
	if err != nil {
		return 0, err
	}
	defer g.release()
	return g.store.OldVersions(ctx, after, fn)
}

// NotifyFrom makes each Apply send to wake, without waiting, while InUse is at least that many bytes.
func (s Space) NotifyFrom(bytes int64, wake chan<- struct{}) {
	s.m.observing.Lock()
	defer s.m.observing.Unlock()
	s.m.useNotice = useNotice{bytes, wake}
}

type useNotice struct {
	from int64
	wake chan<- struct{} // may be nil
}

func (n useNotice) send(inUse int64) {
	if inUse >= n.from {
		select {
		case n.wake <- struct{}{}:
		default:
		}
	}
}
