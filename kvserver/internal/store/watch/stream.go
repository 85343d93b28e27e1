package watch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"muster/kvserver/internal/store/machine"
)

// Why a watcher is refused; the texts are etcd's (storage/mvcc/watcher.go).
const (
	reasonEmptyRange  = "mvcc: watcher range is empty"
	reasonDuplicateID = "mvcc: duplicate watch ID provided on the WatchStream"
)

// noID is the ID of no watcher, or of all.
const noID = -1

// Stream is several watchers that are served together. Next is
// for one goroutine at a time; everything else may be called from any. Errors
// mean that the stream has come to its end.
type Stream struct {
	registry *Registry
	wake     chan struct{}

	mu       sync.Mutex         // taken after the registry's
	err      error              // why it has ended
	watchers map[int64]*watcher // with those that ended by compaction, until they are canceled
	freeID   int64
	// These catch up, and are not with the scanner; some may be gone. The postponed ones are next.
	postponed, lagging []*watcher
	queue              queue
}

// NewStream returns a stream without watchers. It must be closed.
func (r *Registry) NewStream() *Stream {
	s := &Stream{
		registry: r,
		wake:     make(chan struct{}, 1),
		watchers: map[int64]*watcher{},
		queue:    queue{limit: r.streamBytes, reserve: &r.reserve},
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.streams[s] = struct{}{}
	return s
}

// say adds an answer to the queue. The caller holds mu.
func (s *Stream) say(r Response) {
	s.queue.push(&item{Response: r})
	signal(s.wake)
}

// offer gives a synced watcher new events, unless there is no room. The caller wakes the stream
// afterwards, or a reader does.
func (s *Stream) offer(next *item) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.queue.offer(next) {
		return false
	}
	w := next.watcher
	if w.active = true; next.unread {
		w.unread = append(w.unread, next)
		s.startReaders(w)
	}
	return true
}

func (s *Stream) lag(w *watcher, since time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lagging, w.behind = append(s.lagging, w), since
	signal(s.wake)
}

// postpone takes a watcher back from the scanner if the stream has no room for its events.
func (s *Stream) postpone(w *watcher) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !w.gone && s.queue.hasRoomForHistory() {
		return false
	}
	s.postponed = append(s.postponed, w)
	return true
}

// fail ends the stream after a failed read. The caller holds mu.
func (s *Stream) fail(err error) {
	s.err = fmt.Errorf("read the history for a watcher: %w", err)
	if errors.Is(err, machine.ErrClosed) || s.registry.isClosed() {
		s.err = ErrClosed
	}
	signal(s.wake)
}

// awaitRoom blocks a client that sends requests but does not read the responses.
func (s *Stream) awaitRoom(ctx context.Context) error {
	for {
		s.mu.Lock()
		if err := s.err; err != nil {
			s.mu.Unlock()
			return err
		}
		if s.queue.hasRoom() {
			s.mu.Unlock()
			return nil
		}
		taken := s.queue.nextTake()
		s.mu.Unlock()
		select {
		case <-taken:
		case <-ctx.Done():
			return ctx.Err()
		case <-s.registry.ctx.Done():
			return ErrClosed
		}
	}
}

// Create adds a watcher. The answer, a refusal too, comes through Next.
func (s *Stream) Create(ctx context.Context, request Request) error {
	if err := s.awaitRoom(ctx); err != nil {
		return err
	}
	s.registry.mu.Lock()
	defer s.registry.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return s.err
	}
	_, taken := s.watchers[request.ID]
	if reason := objection(&request, taken); reason != "" {
		s.refuse(reason)
		return nil
	}
	s.mu.Unlock() // for Resumable: the first watcher can wait for a write to the store
	current, err := s.registry.enter()
	s.mu.Lock()
	if err != nil {
		return err
	}
	request.ID = s.id(request.ID)
	w := &watcher{Request: request, stream: s, topic: s.registry.join(selectorOf(request))}
	s.watchers[w.ID] = w
	s.say(Response{WatchID: w.ID, Revision: current, Created: true})
	w.next = w.Start
	switch {
	case w.Start == 0:
		w.next = current + 1
		s.registry.sync(w)
	case w.Start > current:
		s.registry.sync(w)
	default:
		s.lagging, w.behind = append(s.lagging, w), time.Now()
	}
	return nil
}

// Refuse rejects a request for a watcher that the client is not permitted to create.
func (s *Stream) Refuse(ctx context.Context, reason string) error {
	if err := s.awaitRoom(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refuse(reason)
	return nil
}

func (s *Stream) refuse(reason string) {
	s.say(Response{WatchID: noID, Revision: s.registry.source.Revision(), Created: true, Canceled: true, Reason: reason})
}

// objection returns why a watcher cannot be created, or an empty string.
func objection(r *Request, taken bool) string {
	switch {
	case r.Start < 0:
		return rpctypes.ErrCompacted.Error()
	case r.isEmpty():
		return reasonEmptyRange
	case r.ID != 0 && taken:
		return reasonDuplicateID
	}
	return ""
}

// id is the requested one or a free one.
func (s *Stream) id(requested int64) int64 {
	if requested != 0 {
		return requested
	}
	for s.watchers[s.freeID] != nil {
		s.freeID++
	}
	s.freeID++
	return s.freeID - 1
}

// Cancel ends a watcher. Nothing about it comes after the answer; there is
// none when there is no such watcher.
func (s *Stream) Cancel(ctx context.Context, id int64) error {
	if err := s.awaitRoom(ctx); err != nil {
		return err
	}
	s.registry.mu.Lock()
	defer s.registry.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	w, ok := s.watchers[id]
	if !ok {
		return nil
	}
	delete(s.watchers, id)
	if !w.gone {
		s.registry.leave(w)
	}
	s.say(Response{WatchID: id, Revision: s.registry.source.Revision(), Canceled: true})
	return nil
}

// RequestProgress tells the client how far all its watchers are: one response
// for all, with WatchID -1. There is none unless all are synced and have begun.
// As in etcd a watcher that ended by compaction is not synced until it is
// canceled.
func (s *Stream) RequestProgress(ctx context.Context) error {
	return s.progress(ctx, func(rev int64) {
		for _, w := range s.watchers {
			if !s.isCurrent(w, rev) {
				return
			}
		}
		if len(s.watchers) > 0 {
			s.say(Response{WatchID: noID, Revision: rev})
		}
	})
}

// NotifyProgress tells the client how far those watchers are that asked for
// it, are synced, and had no events since the last time. Call it at intervals.
func (s *Stream) NotifyProgress(ctx context.Context) error {
	return s.progress(ctx, func(rev int64) {
		for id, w := range s.watchers {
			if w.Progress && !w.active && s.isCurrent(w, rev) {
				s.say(Response{WatchID: id, Revision: rev})
			}
			w.active = false
		}
	})
}

func (s *Stream) isCurrent(w *watcher, rev int64) bool {
	return w.synced && w.Start <= rev
}

// progress runs fn, with both mutexes held, when everything visible by now was
// dispatched. Like etcd it says nothing to a client that does not read: the
// next progress will do.
func (s *Stream) progress(ctx context.Context, fn func(rev int64)) error {
	for rev := s.registry.source.Revision(); ; {
		err := s.registry.awaitDispatched(ctx, rev)
		if err != nil {
			return err
		}
		if rev, err = s.progressUnlessAhead(fn); rev == 0 {
			return err
		}
	}
}

// progressUnlessAhead runs fn, unless a scan of the history has taken a watcher beyond the
// dispatcher. It then returns the revision to wait for: progress must not be below a sent event.
func (s *Stream) progressUnlessAhead(fn func(rev int64)) (ahead int64, err error) {
	s.registry.mu.Lock()
	defer s.registry.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil || !s.queue.hasRoom() {
		return 0, s.err
	}
	for _, w := range s.watchers {
		if w.synced && w.next > w.Start {
			ahead = max(ahead, w.next-1)
		}
	}
	if ahead > s.registry.dispatched {
		return ahead, nil
	}
	fn(s.registry.dispatched)
	return 0, nil
}

// Next waits for responses and returns those that are ready, in the order in which
// the client must see them. Errors are ErrClosed, the context's, and failures
// to read the history.
func (s *Stream) Next(ctx context.Context) ([]Response, error) {
	for {
		if s.registry.isClosed() {
			return nil, ErrClosed
		}
		responses, due, err := s.take()
		if err != nil {
			return nil, err
		}
		s.registry.scanner.submit(due) // their next part is read while this one is sent
		if len(responses) > 0 {
			for i := range responses {
				s.registry.delivered.Add(int64(len(responses[i].Events)))
			}
			return responses, nil
		}
		select {
		case <-s.wake:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-s.registry.ctx.Done():
			return nil, ErrClosed
		}
	}
}

// take returns the responses that are ready, and the watchers that need more of the history now.
func (s *Stream) take() (responses []Response, due []*watcher, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return nil, nil, s.err
	}
	responses, passed := s.queue.take()
	for _, w := range passed {
		s.startReaders(w)
	}
	if s.queue.hasRoomForHistory() {
		s.postponed, s.lagging = nil, slices.DeleteFunc(append(s.postponed, s.lagging...), func(w *watcher) bool {
			if !w.gone && w.queued == 0 {
				due = append(due, w)
			}
			return w.gone || w.queued == 0
		})
	}
	return responses, due, nil
}

// Close ends the watchers and Next.
func (s *Stream) Close() {
	s.registry.mu.Lock()
	defer s.registry.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.watchers {
		if !w.gone {
			s.registry.leave(w)
		}
	}
	delete(s.registry.streams, s)
	s.err = ErrClosed
	s.watchers, s.lagging, s.postponed = nil, nil, nil
	s.queue.discard()
	signal(s.wake)
}
