package watch

import (
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// revision contains the events of one revision. Without events it stands for all
// revisions up to there that were dropped: watchers must read them from the history.
type revision struct {
	rev     int64
	events  []*mvccpb.Event
	applied time.Time
	size    int // approximate bytes in memory
}

// feed passes revisions from the state machine, which must not block, to the
// dispatcher.
type feed struct {
	limit int // of size
	wake  chan struct{}

	mu      sync.Mutex
	waiting []revision
	size    int
}

func newFeed(limit int) *feed { return &feed{limit: limit, wake: make(chan struct{}, 1)} }

// add is a machine.Observer. It drops revisions that do not fit: they are also in
// the history.
func (f *feed) add(rev int64, events []*mvccpb.Event) {
	r := revision{rev: rev, events: events, applied: time.Now(), size: eventsSize(events)}
	f.mu.Lock()
	if len(f.waiting) > 0 && f.size+r.size > f.limit {
		for _, dropped := range f.waiting { // a Source can repeat revisions
			rev = max(rev, dropped.rev)
		}
		r = revision{rev: rev, applied: f.waiting[0].applied}
		f.waiting, f.size = nil, 0
	}
	f.waiting = append(f.waiting, r)
	f.size += r.size
	f.mu.Unlock()
	signal(f.wake)
}

func (f *feed) take() []revision {
	f.mu.Lock()
	defer f.mu.Unlock()
	taken := f.waiting
	f.waiting, f.size = nil, 0
	return taken
}

// eventOverhead is what an event takes beside its keys and values, in bytes.
const eventOverhead = 200

func eventsSize(events []*mvccpb.Event) (size int) {
	for _, e := range events {
		size += eventSize(e)
	}
	return size
}

func eventSize(e *mvccpb.Event) int {
	return eventOverhead + len(e.Kv.Key) + len(e.Kv.Value) + len(e.PrevKv.GetKey()) + len(e.PrevKv.GetValue())
}

func signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
