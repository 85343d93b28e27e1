package faults

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// watcher follows every change from the first on through one member, and goes on
// behind the last one that it has seen when the connection is lost.
type watcher struct {
	member string
	client pb.WatchClient

	mu     sync.Mutex
	last   int64    // revision
	events []string // in order
	wrong  error
}

// watchAll starts a watcher at every member. They end with ctx.
func watchAll(ctx context.Context, c *cluster) []*watcher {
	var watchers []*watcher
	for _, m := range c.Members {
		w := &watcher{member: m.Name, client: pb.NewWatchClient(c.dial(m)), last: 1}
		watchers = append(watchers, w)
		go w.run(ctx)
	}
	return watchers
}

func (w *watcher) run(ctx context.Context) {
	for ctx.Err() == nil {
		if err := w.follow(ctx); err != nil {
			w.mu.Lock()
			w.wrong = err
			w.mu.Unlock()
			return
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
		}
	}
}

// follow returns nil when the connection is lost.
func (w *watcher) follow(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := w.client.Watch(ctx)
	if err != nil {
		return nil //nolint:nilerr // the member is down
	}
	if stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{
		Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: w.seen() + 1,
	}}}) != nil {
		return nil
	}
	for {
		response, err := stream.Recv()
		if err != nil {
			return nil //nolint:nilerr // the member is down
		}
		if response.GetCompactRevision() != 0 {
			return fmt.Errorf("%s: the watch from revision %d on was compacted at %d", w.member, w.seen()+1, response.GetCompactRevision())
		}
		if err := w.take(response.GetEvents()); err != nil {
			return err
		}
	}
}

// take adds the events of one response: complete revisions, each behind the one
// before.
func (w *watcher) take(events []*mvccpb.Event) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.last
	for _, event := range events {
		revision := event.GetKv().GetModRevision()
		if revision == before || revision < w.last || revision > w.last+1 {
			return fmt.Errorf("%s: revision %d follows %d", w.member, revision, w.last)
		}
		w.last = revision
		w.events = append(w.events, event.String())
	}
	return nil
}

func (w *watcher) seen() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.last
}

// complete waits until the watcher has seen the revision.
func (w *watcher) complete(revision int64) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.wrong != nil || w.last >= revision {
		return w.wrong
	}
	return fmt.Errorf("%s has seen the changes up to %d of %d", w.member, w.last, revision)
}

// sameEvents compares what two watchers have seen.
func sameEvents(a, b *watcher) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	b.mu.Lock()
	defer b.mu.Unlock()
	if !slices.Equal(a.events, b.events) {
		return errors.New("the watchers at " + a.member + " and " + b.member + " have seen different changes")
	}
	return nil
}
