package watch

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/kvserver/internal/store/machine"
	"muster/kvserver/internal/store/mvcc"
)

// ErrClosed is returned when the registry, the stream or the state machine is
// closed.
var ErrClosed = errors.New("watch: the member is stopping")

// Options of a registry; zero values are replaced by the defaults named.
type Options struct {
	// StreamBytes bounds what waits for one stream, and what is read from the
	// history at once; 1 MiB. A single revision may be larger.
	StreamBytes int
	// FeedBytes bounds the events that wait to be dispatched; 16 MiB. If it is
	// exceeded, all watchers catch up from the history. All streams together
	// may exceed their StreamBytes by as much, and as much of the history is kept for a moment.
	FeedBytes int
	// Scans is how many scans of the history may run at the same time; twice
	// the number of processors.
	Scans int
	// Source has the events; those of the state machine.
	Source Source
}

// history is the Source, except in tests that delay reads.
type history interface {
	Events(ctx context.Context, q mvcc.EventQuery, fn func(int64, []*mvccpb.Event) (bool, error)) (last int64, err error)
	AddPrevious(ctx context.Context, e *mvccpb.Event) error
}

// Registry manages all watchers of one state machine.
type Registry struct {
	source      Source
	streamBytes int
	feed        *feed
	history     history
	scanner     *scanner
	readers     chan *watcher   // idle readers of previous versions receive from it
	reserve     atomic.Int64    // see queue
	delivered   atomic.Int64    // events
	ctx         context.Context // ends with Close
	stop        context.CancelFunc
	dispatcher  sync.WaitGroup
	closing     sync.Once

	// mu is taken before a stream's, and before the machine's: the machine
	// calls only the feed.
	mu         sync.Mutex
	streams    map[*Stream]struct{}
	topics     map[selector]*topic
	followers  map[*feed]struct{} // count as watchers
	group      *group             // of the topics
	synced     int                // watchers
	watchers   int                // alive, synced or not; the machine is observed while there are any
	dispatched int64              // every synced watcher was given what happened up to here
	moved      chan struct{}      // closed and replaced when dispatched grows; nil while nobody waits
}

// Start begins to serve watchers of m. Close it before m.
func Start(m *machine.Machine, opts Options) *Registry {
	if opts.StreamBytes == 0 {
		opts.StreamBytes = 1 << 20
	}
	if opts.FeedBytes == 0 {
		opts.FeedBytes = 16 << 20
	}
	if opts.Scans == 0 {
		opts.Scans = 2 * runtime.GOMAXPROCS(0)
	}
	if opts.Source == nil {
		opts.Source = SourceOf(m)
	}
	r := &Registry{
		source:      opts.Source,
		streamBytes: opts.StreamBytes,
		feed:        newFeed(opts.FeedBytes),
		history:     opts.Source,
		streams:     map[*Stream]struct{}{},
		topics:      map[selector]*topic{},
		followers:   map[*feed]struct{}{},
		group:       newGroup(),
		readers:     make(chan *watcher),
	}
	r.ctx, r.stop = context.WithCancel(context.Background())
	r.scanner = &scanner{registry: r, idle: opts.Scans}
	r.scanner.room.Store(int64(opts.FeedBytes))
	r.reserve.Store(int64(opts.FeedBytes))
	r.dispatcher.Go(r.run)
	for range maxReaders {
		go r.keepReader()
	}
	return r
}

// Close ends every stream with ErrClosed.
func (r *Registry) Close() {
	r.closing.Do(func() {
		r.stop()
		r.dispatcher.Wait()
		r.mu.Lock()
		defer r.mu.Unlock()
		_ = r.observe(nil) // a machine that is closed tells nobody anyway
	})
}

func (r *Registry) isClosed() bool { return r.ctx.Err() != nil }

// wakeAfter is how many revisions are dispatched before their streams send them.
const wakeAfter = 64

func (r *Registry) run() {
	offered := map[*Stream]struct{}{}
	for {
		select {
		case <-r.feed.wake:
		case <-r.ctx.Done():
			return
		}
		for revisions := range slices.Chunk(r.feed.take(), wakeAfter) {
			beforeDispatch()
			for i := range revisions {
				r.dispatch(revisions[i], offered)
				revisions[i] = revision{} // it no longer counts in the feed
			}
			for s := range offered {
				signal(s.wake)
			}
			clear(offered)
		}
	}
}

// dispatch hands one revision to the synced watchers, and adds their streams to offered.
func (r *Registry) dispatch(revision revision, offered map[*Stream]struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if revision.rev <= r.dispatched {
		return
	}
	if revision.events == nil {
		r.resync(revision.rev, revision.applied)
	} else if revision.rev > r.dispatched+1 {
		r.resync(revision.rev-1, revision.applied)
	}
	for follower := range r.followers {
		follower.add(revision.rev, revision.events)
	}
	for _, m := range r.group.match(delivered(revision)) {
		b := m.take()
		b.shared.Store(len(m.topic.synced) > 1)
		unread := m.topic.prevKV && slices.ContainsFunc(b.events, lacksPrevious)
		for w := range m.topic.synced {
			if revision.rev < w.next {
				continue
			}
			next := w.item(revision.rev, b, revision.applied)
			if next.unread = unread; !w.stream.offer(next) {
				r.fallBehind(w, revision.rev, revision.applied)
			} else if !unread {
				offered[w.stream] = struct{}{}
			}
		}
	}
	r.reach(revision.rev)
}

// resync makes every watcher that has not seen a revision catch up.
func (r *Registry) resync(rev int64, since time.Time) {
	for _, t := range r.topics {
		for w := range t.synced {
			if next := max(w.next, r.dispatched+1); next <= rev {
				r.fallBehind(w, next, since)
			}
		}
	}
}

func (r *Registry) fallBehind(w *watcher, next int64, since time.Time) {
	r.unsync(w)
	w.next = next
	w.stream.lag(w, since)
}

// sync is called with mu and the stream's mutex held.
func (r *Registry) sync(w *watcher) {
	w.topic.synced[w], w.synced, w.behind = struct{}{}, true, time.Time{}
	r.synced++
}

func (r *Registry) unsync(w *watcher) {
	if w.synced {
		delete(w.topic.synced, w)
		w.synced = false
		r.synced--
	}
}

// join returns the topic of a new watcher. The caller holds mu.
func (r *Registry) join(s selector) *topic {
	t := r.topics[s]
	if t == nil {
		t = &topic{selector: s, synced: map[*watcher]struct{}{}}
		r.topics[s] = t
		r.group.add(t)
	}
	t.watchers++
	return t
}

func (r *Registry) reach(rev int64) {
	r.dispatched = rev
	if r.moved != nil {
		close(r.moved)
		r.moved = nil
	}
}

// awaitDispatched returns once everything up to rev was dispatched.
func (r *Registry) awaitDispatched(ctx context.Context, rev int64) error {
	for {
		r.mu.Lock()
		if r.watchers == 0 || r.dispatched >= rev {
			r.mu.Unlock()
			return nil
		}
		if r.moved == nil {
			r.moved = make(chan struct{})
		}
		moved := r.moved
		r.mu.Unlock()
		select {
		case <-moved:
		case <-ctx.Done():
			return ctx.Err()
		case <-r.ctx.Done():
			return ErrClosed
		}
	}
}

// enter counts a new watcher and returns the present revision: what comes
// after it will be dispatched. The caller holds mu.
func (r *Registry) enter() (rev int64, err error) {
	if r.isClosed() {
		return 0, ErrClosed
	}
	if r.watchers == 0 {
		if err := r.observe(r.feed.add); err != nil {
			return 0, err
		}
	}
	r.watchers++
	return max(r.dispatched, r.source.Revision()), nil
}

// leave forgets a watcher that is not gone yet. The caller holds mu and the
// stream's mutex.
func (r *Registry) leave(w *watcher) {
	w.gone = true
	r.unsync(w)
	if w.topic.watchers--; w.topic.watchers == 0 {
		delete(r.topics, w.topic.selector)
		r.group.remove(w.topic)
	}
	r.exit()
}

// exit undoes enter.
func (r *Registry) exit() {
	r.watchers--
	if r.watchers == 0 && !r.isClosed() {
		_ = r.observe(nil) // as in Close
	}
}

// observe starts or stops observing the machine. That slows down writes, so it is on
// only while there are watchers.
func (r *Registry) observe(observer machine.Observer) error {
	rev, err := r.source.ObserveLazily(observer)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrClosed, err)
	}
	r.reach(max(rev, r.dispatched))
	return nil
}
