package machine

import (
	"context"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/kvserver/internal/store/mvcc"
)

// History returns past events for watchers, and hashes for comparing members.
type History struct{ m *Machine }

// History of the machine's keys.
func (m *Machine) History() History { return History{m: m} }

// HashKV hashes the keys as of a revision; see mvcc.Store.HashKV. Errors are
// those of Range.
func (h History) HashKV(ctx context.Context, rev int64) (mvcc.KVHash, error) {
	g, err := h.m.stores.acquire()
	if err != nil {
		return mvcc.KVHash{}, err
	}
	defer g.release()
	return g.store.HashKV(ctx, rev)
}

// HashAt is HashKV without the stored hashes of compactions; see mvcc.Store.HashAt.
func (h History) HashAt(ctx context.Context, rev int64) (mvcc.KVHash, error) {
	g, err := h.m.stores.acquire()
	if err != nil {
		return mvcc.KVHash{}, err
	}
	defer g.release()
	return g.store.HashAt(ctx, rev)
}

// CompactionHashes are the hashes of the last compactions; see
// mvcc.Store.CompactionHashes. Errors are ErrClosed, the context's and
// failures of the store.
func (h History) CompactionHashes(ctx context.Context) ([]mvcc.KVHash, error) {
	g, err := h.m.stores.acquire()
	if err != nil {
		return nil, err
	}
	defer g.release()
	return g.store.CompactionHashes(ctx)
}

// VerifyStep is mvcc.Store.VerifyStep. The error can be ErrClosed, too.
func (h History) VerifyStep(ctx context.Context, now time.Time) (done bool, err error) {
	g, err := h.m.stores.acquire()
	if err != nil {
		return false, err
	}
	defer g.release()
	return g.store.VerifyStep(ctx, now)
}

// Verified is mvcc.Store.Verified.
func (h History) Verified() time.Time {
	g, err := h.m.stores.acquire()
	if err != nil {
		return time.Time{}
	}
	defer g.release()
	return g.store.Verified()
}

// Events reads past events; see mvcc.Store.Events. The error can be ErrClosed,
// too. A checkpoint that is installed meanwhile has no influence on them.
func (h History) Events(ctx context.Context, q mvcc.EventQuery, fn func(rev int64, events []*mvccpb.Event) (bool, error)) (last int64, err error) {
	g, err := h.m.stores.acquire()
	if err != nil {
		return q.From - 1, err
	}
	defer g.release()
	return g.store.Events(ctx, q, fn)
}

// Observer receives every revision with its events as soon as it is visible, in order.
// It must return quickly, must not call methods that change the machine, and must not
// change the events. After the installation of a checkpoint it receives the current
// revision without events: the events up to it must be read from the history, if they
// still exist.
type Observer func(rev int64, events []*mvccpb.Event)

// Observe sets the observer, which receives everything after the returned revision. It
// replaces the previous one; nil removes it. Observe waits for an Apply that is running.
// The error is ErrClosed.
func (h History) Observe(fn Observer) (rev int64, err error) {
	h.m.applying.Lock()
	defer h.m.applying.Unlock()
	return h.observe(fn, (*mvcc.Writer).Record)
}

// ObserveLazily is Observe without reads or large allocations in Apply. The observer calls
// AddPrevious for the events whose previous version it needs. After a very large step it receives the
// current revision without events, as after a checkpoint. That can also happen for an Apply that is
// running, which is not waited for.
func (h History) ObserveLazily(fn Observer) (rev int64, err error) {
	return h.observe(fn, (*mvcc.Writer).RecordLazily)
}

// AddPrevious is mvcc.Store.AddPrevious. The error can be ErrClosed, too.
func (h History) AddPrevious(ctx context.Context, e *mvccpb.Event) error {
	g, err := h.m.stores.acquire()
	if err != nil {
		return err
	}
	defer g.release()
	return g.store.AddPrevious(ctx, e)
}

func (h History) observe(fn Observer, record func(*mvcc.Writer)) (rev int64, err error) {
	m := h.m
	m.observing.Lock()
	defer m.observing.Unlock()
	g, err := m.stores.acquire()
	if err != nil {
		return 0, err
	}
	defer g.release()
	m.observer, m.record = fn, record
	return g.store.Head().Current, nil
}

// tell splits events into revisions.
func (o Observer) tell(events []*mvccpb.Event) {
	for len(events) > 0 {
		rev, n := events[0].Kv.ModRevision, 1
		for n < len(events) && events[n].Kv.ModRevision == rev {
			n++
		}
		o(rev, events[:n:n])
		events = events[n:]
	}
}
