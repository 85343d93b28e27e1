package relay

import (
	"context"
	"slices"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/kvserver/internal/store/machine"
	"muster/kvserver/internal/store/mvcc"
	"muster/kvserver/internal/store/watch"
)

// events is the watch.Source of a member that can relay.
type events struct {
	ctx       context.Context
	relay     *Relay
	local     watch.Source
	compacted atomic.Int64 // as far as other members have told
	wanted    chan observation
	unfollow  context.CancelFunc
}

// observation is a change of the observer of the own store.
type observation struct {
	observer machine.Observer
	done     chan error
}

// Events returns the events of the own store, and those of the healthy member while this one relays.
// It works until ctx ends.
func (r *Relay) Events(ctx context.Context, local watch.Source) watch.Source {
	e := &events{ctx: ctx, relay: r, local: local, wanted: make(chan observation, 1), unfollow: func() {}}
	e.compacted.Store(-1)
	go e.changeObserver()
	return e
}

// Revision implements watch.Source.
func (e *events) Revision() int64 { return max(e.local.Revision(), e.relay.Seen()) }

// CompactedRevision implements watch.Source.
func (e *events) CompactedRevision() int64 {
	return max(e.local.CompactedRevision(), e.compacted.Load())
}

// ObserveLazily implements watch.Source. It stops waiting for the own store when the member relays.
func (e *events) ObserveLazily(observer machine.Observer) (rev int64, err error) {
	e.unfollow()
	change := observation{observer, make(chan error, 1)}
	select {
	case <-e.wanted:
	default:
	}
	e.wanted <- change
	if route := e.relay.Route(); !route.Relays() {
		select {
		case err = <-change.done:
		case <-route.current.Done():
		case <-e.ctx.Done():
		}
	}
	if observer != nil {
		var ctx context.Context
		ctx, e.unfollow = context.WithCancel(e.ctx)
		go e.follow(ctx, observer)
	}
	return e.Revision(), err
}

// changeObserver has a goroutine because the store lets it wait for a running write.
func (e *events) changeObserver() {
	for {
		select {
		case change := <-e.wanted:
			rev, err := e.local.ObserveLazily(change.observer)
			if change.done <- err; err == nil && change.observer != nil {
				change.observer(rev, nil)
			}
		case <-e.ctx.Done():
			return
		}
	}
}

// follow gives the observer the new revisions of the healthy member, whenever there is one.
func (e *events) follow(ctx context.Context, observer machine.Observer) {
	for ctx.Err() == nil {
		route := e.relay.Route()
		during, cancel := route.While(ctx)
		if route.Relays() {
			e.receive(during, route, observer)
			_ = route.Pause(ctx) // the loop checks ctx
		} else {
			<-during.Done()
		}
		cancel()
	}
}

func (e *events) receive(ctx context.Context, route *Route, observer machine.Observer) {
	stream, err := route.open(ctx, FollowMethod, &pb.WatchRequest{})
	if err != nil {
		return
	}
	for news := new(pb.WatchResponse); stream.RecvMsg(news) == nil; news = new(pb.WatchResponse) {
		raise(&e.relay.seen, news.GetHeader().GetRevision())
		for revision := range revisions(news.GetEvents()) {
			observer(revision[0].Kv.ModRevision, revision)
		}
		observer(news.GetHeader().GetRevision(), nil)
	}
}

// revisions splits events into those of single revisions.
func revisions(events []*mvccpb.Event) func(yield func([]*mvccpb.Event) bool) {
	return func(yield func([]*mvccpb.Event) bool) {
		for len(events) > 0 {
			n := slices.IndexFunc(events, func(e *mvccpb.Event) bool { return e.Kv.ModRevision != events[0].Kv.ModRevision })
			if n < 0 {
				n = len(events)
			}
			if !yield(events[:n:n]) {
				return
			}
			events = events[n:]
		}
	}
}

// Events implements watch.Source.
func (e *events) Events(ctx context.Context, q mvcc.EventQuery, fn func(int64, []*mvccpb.Event) (bool, error)) (last int64, _ error) {
	past, err := e.read(ctx, q)
	if err != nil {
		return q.From - 1, err
	}
	if past == nil {
		return e.local.Events(ctx, q, fn)
	}
	if q.From < past.GetCompactRevision() {
		return q.From - 1, mvcc.ErrCompacted
	}
	found := slices.DeleteFunc(past.GetEvents(), func(event *mvccpb.Event) bool {
		return q.Match != nil && !q.Match(event.Kv.Key) || plantWatchGap && event.Kv.ModRevision == q.From
	})
	var lacking []*mvccpb.Event
	if q.PrevKV {
		lacking = slices.DeleteFunc(slices.Clone(found), func(event *mvccpb.Event) bool {
			return event.PrevKv != nil || mvcc.IsCreate(event) || event.Kv.ModRevision <= past.GetCompactRevision()
		})
	}
	last = q.From - 1
	for revision := range revisions(found) {
		rev := revision[0].Kv.ModRevision
		for len(lacking) > 0 && lacking[0].Kv.ModRevision == rev {
			done, compacted, err := e.addSomePrevious(ctx, lacking)
			if err != nil {
				return last, err
			}
			if rev < compacted { // since the events were read
				return last, mvcc.ErrCompacted
			}
			lacking = lacking[done:]
		}
		last = rev
		if more, err := fn(last, revision); !more || err != nil {
			return last, err
		}
	}
	return past.GetHeader().GetRevision(), nil
}

// read waits until a member has the first revision of the query, and returns nil if that is this one.
func (e *events) read(ctx context.Context, q mvcc.EventQuery) (*pb.WatchResponse, error) {
	for {
		route := e.relay.Route()
		if route.Relays() {
			during, cancel := route.While(ctx)
			past := &pb.WatchResponse{}
			err := route.conn.Invoke(during, HistoryMethod, &pb.RangeRequest{Key: q.Key, RangeEnd: q.End, MinModRevision: q.From, MaxModRevision: q.To, KeysOnly: true}, past)
			cancel()
			compacted := q.From < past.GetCompactRevision()
			// The own store may still have revisions that the other member has compacted.
			if err == nil && (past.GetHeader().GetRevision() >= q.From || compacted && e.local.Revision() < q.From) {
				raise(&e.relay.seen, past.GetHeader().GetRevision())
				if compacted {
					raise(&e.relay.seen, past.GetCompactRevision())
					raise(&e.compacted, past.GetCompactRevision())
				}
				return past, nil
			}
		}
		if e.local.Revision() >= min(q.From, e.relay.Seen()) {
			return nil, nil
		}
		if err := route.Pause(ctx); err != nil {
			return nil, err
		}
	}
}
