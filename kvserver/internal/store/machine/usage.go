package machine

import (
	"context"

	"muster/kvserver/internal/store/mvcc"
)

// Usage reports what is kept of each key; see mvcc.Store.Usage.
func (s Space) Usage(ctx context.Context, begin func(mvcc.Head), each func(mvcc.KeyUsage) error) error {
	g, err := s.m.stores.acquire()
	if err != nil {
		return err
	}
	defer g.release()
	return g.store.Usage(ctx, begin, each)
}

// UsageByLengths is Usage without reading most large values; see mvcc.Store.UsageByLengths.
func (s Space) UsageByLengths(ctx context.Context, begin func(mvcc.Head), each func(mvcc.KeyUsage) error) error {
	g, err := s.m.stores.acquire()
	if err != nil {
		return err
	}
	defer g.release()
	return g.store.UsageByLengths(ctx, begin, each)
}
