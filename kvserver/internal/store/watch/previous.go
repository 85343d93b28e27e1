package watch

import (
	"context"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/kvserver/internal/store/mvcc"
)

// A watcher gets one more reader for every readsPerReader responses that wait, up to maxReaders.
const maxReaders, readsPerReader = 4, 4

func lacksPrevious(e *mvccpb.Event) bool { return e.PrevKv == nil && !mvcc.IsCreate(e) }

// readPrevious adds the missing previous versions, to copies: other topics have the same events.
func (b *batch) readPrevious(ctx context.Context, from history) {
	b.reading.Do(func() {
		var lacking []*mvccpb.Event
		for i, e := range b.events {
			if lacksPrevious(e) {
				b.events[i] = &mvccpb.Event{Type: e.Type, Kv: e.Kv}
				lacking = append(lacking, b.events[i])
			}
		}
		before := eventsSize(lacking)
		b.err = addPrevious(ctx, from, lacking)
		b.previous = eventsSize(lacking) - before
	})
}

// remoteSource is a Source for which each call is a round trip. The released Source cannot get another method.
type remoteSource interface {
	AddAllPrevious(ctx context.Context, events []*mvccpb.Event) error
}

func addPrevious(ctx context.Context, from history, events []*mvccpb.Event) error {
	if remote, ok := from.(remoteSource); ok {
		return remote.AddAllPrevious(ctx, events)
	}
	for _, e := range events {
		if err := from.AddPrevious(ctx, e); err != nil {
			return err
		}
	}
	return nil
}

// mayRead bounds the previous versions of a client that does not read. The caller holds mu.
func (s *Stream) mayRead(w *watcher) bool {
	return len(w.unread) > 0 && s.err == nil && (w.loaded == 0 || s.queue.loaded < s.queue.limit)
}

// startReaders is called with mu held.
func (s *Stream) startReaders(w *watcher) {
	for w.readers < maxReaders && w.readers*readsPerReader < len(w.unread) && s.mayRead(w) {
		w.readers++
		select {
		case s.registry.readers <- w:
		default:
			go s.read(w)
		}
	}
}

// keepReader reads for one watcher after the other. The stack of a new goroutine has to grow several
// times for a read of the store.
func (r *Registry) keepReader() {
	for {
		select {
		case w := <-r.readers:
			w.stream.read(w)
		case <-r.ctx.Done():
			return
		}
	}
}

func (s *Stream) read(w *watcher) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.mayRead(w) {
		next := w.unread[0]
		w.unread[0], w.unread = nil, w.unread[1:]
		s.mu.Unlock()
		next.batch.readPrevious(s.registry.ctx, s.registry.history)
		s.mu.Lock()
		if next.batch.err != nil {
			s.fail(next.batch.err)
		}
		next.unread = false
		s.queue.load(next, next.batch.previous)
		signal(s.wake)
	}
	w.readers--
}
