package watch

import (
	"context"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/kvserver/internal/store/machine"
	"muster/kvserver/internal/store/mvcc"
)

// Source has the events for a registry. The methods are those of machine.Machine and machine.History,
// except that the observer may get a revision again, or miss some.
type Source interface {
	Revision() int64
	CompactedRevision() int64
	ObserveLazily(machine.Observer) (rev int64, err error)
	Events(ctx context.Context, q mvcc.EventQuery, fn func(int64, []*mvccpb.Event) (bool, error)) (last int64, err error)
	AddPrevious(ctx context.Context, e *mvccpb.Event) error
}

// SourceOf returns the events of a state machine.
func SourceOf(m *machine.Machine) Source { return ownStore{m.History(), m} }

type ownStore struct {
	machine.History
	m *machine.Machine
}

// Revision implements Source.
func (s ownStore) Revision() int64 { return s.m.Revision() }

// CompactedRevision implements Source.
func (s ownStore) CompactedRevision() int64 { return s.m.CompactedRevision() }

// Follow passes the new revisions to send, for the Source of another member, until that fails or ctx
// ends. The first call has the present revision. Events can be missing, but never a part of a revision.
func (r *Registry) Follow(ctx context.Context, send func(last int64, events []*mvccpb.Event) error) error {
	news := newFeed(r.feed.limit)
	r.mu.Lock()
	_, err := r.enter()
	if err == nil {
		r.followers[news] = struct{}{}
		news.add(r.dispatched, nil)
	}
	r.mu.Unlock()
	if err != nil {
		return err
	}
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.followers, news)
		r.exit()
	}()
	for {
		select {
		case <-news.wake:
		case <-ctx.Done():
			return ctx.Err()
		case <-r.ctx.Done():
			return ErrClosed
		}
		var events []*mvccpb.Event
		taken, size := news.take(), 0
		for i, next := range taken {
			events, size = append(events, next.events...), size+next.size
			if size < r.streamBytes && i+1 < len(taken) {
				continue
			}
			if err := send(next.rev, events); err != nil {
				return err
			}
			events, size = nil, 0
		}
	}
}
