package relay

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/kvserver/internal/store/mvcc"
)

// One request for previous versions ends after so many events, or bytes of their keys.
const previousEvents, previousKeyBytes = 1000, 256 << 10

// AddPrevious implements watch.Source.
func (e *events) AddPrevious(ctx context.Context, event *mvccpb.Event) error {
	if event.PrevKv != nil || mvcc.IsCreate(event) {
		return nil
	}
	return e.AddAllPrevious(ctx, []*mvccpb.Event{event})
}

// AddAllPrevious is AddPrevious for many events that lack their previous versions, in the order of their revisions.
func (e *events) AddAllPrevious(ctx context.Context, lacking []*mvccpb.Event) error {
	for len(lacking) > 0 {
		done, _, err := e.addSomePrevious(ctx, lacking)
		if err != nil {
			return err
		}
		lacking = lacking[done:]
	}
	return nil
}

// addSomePrevious completes at least the first event, and returns the compacted revision of the member that had it.
func (e *events) addSomePrevious(ctx context.Context, lacking []*mvccpb.Event) (done int, compacted int64, err error) {
	for {
		route, rev := e.relay.Route(), lacking[0].Kv.ModRevision
		ownHasIt := e.local.Revision() >= rev
		// Reads of the own store may hang. But without processor time, a round trip for each response is too slow.
		ownIsFaster := route.Relays() && ownHasIt && e.relay.member.Starved()
		if route.Relays() && !ownIsFaster {
			done, compacted, err = route.addPrevious(ctx, lacking)
			onlyOwnHasIt := ownHasIt && rev <= compacted
			if err == nil && done > 0 && !onlyOwnHasIt {
				return done, compacted, nil
			}
		}
		if ownHasIt {
			err = e.local.AddPrevious(ctx, lacking[0])
			return 1, e.local.CompactedRevision(), err
		}
		if err := route.Pause(ctx); err != nil {
			return 0, 0, err
		}
	}
}

func (t *Route) addPrevious(ctx context.Context, lacking []*mvccpb.Event) (done int, compacted int64, err error) {
	ctx, cancel := t.While(ctx)
	defer cancel()
	request, response, size := &pb.WatchResponse{}, &pb.WatchResponse{}, 0
	for _, event := range lacking[:min(len(lacking), previousEvents)] {
		request.Events = append(request.Events, &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: event.Kv.Key, ModRevision: event.Kv.ModRevision}})
		if size += len(event.Kv.Key); size >= previousKeyBytes {
			break
		}
	}
	if err := t.conn.Invoke(ctx, previousMethod, request, response); err != nil {
		return 0, 0, err
	}
	done = min(len(lacking), len(response.GetEvents()))
	for i, event := range lacking[:done] {
		event.PrevKv = response.GetEvents()[i].GetPrevKv()
	}
	return done, response.GetCompactRevision(), nil
}
