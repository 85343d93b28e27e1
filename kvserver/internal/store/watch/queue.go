package watch

import (
	"sync/atomic"
	"time"
)

// responseOverhead is what a response takes beside its events, in bytes.
const responseOverhead = 128

// reserveFactor is how many times its limit one queue can take from the reserve.
const reserveFactor = 8

// One quietShare of the limit is kept for the watchers that have less than half of that in the queue.
const quietShare = 4

// item is a response in a queue.
type item struct {
	Response
	watcher      *watcher  // nil without events
	since        time.Time // when the events were due
	size, loaded int       // as counted in the queue
	unread       bool      // previous versions are missing
}

// queue is what waits to be read from a stream. It is guarded by the stream's
// mutex.
type queue struct {
	limit int // of size, for events
	// reserve is the bytes that all queues share beyond their limits. A watcher that falls behind in a
	// burst has to read every event from the store, which makes the burst last longer.
	reserve   *atomic.Int64
	borrowed  int
	responses []*item
	size      int           // approximate bytes in memory, without loaded
	loaded    int           // bytes that were read from the store
	taken     chan struct{} // closed by take; nil while nobody waits for it
}

// push adds whatever the size. Those who push to answer a client see to it
// that there is room; see hasRoom.
func (q *queue) push(next *item) {
	next.size += responseOverhead
	q.responses, q.size = append(q.responses, next), q.size+next.size
	if next.watcher != nil {
		next.watcher.queued += next.size
	}
}

// load counts bytes that were read from the store for an item.
func (q *queue) load(of *item, bytes int) {
	of.loaded += bytes
	of.watcher.loaded += bytes
	q.loaded += bytes
}

func (q *queue) hasRoom() bool { return q.size < q.limit+q.borrowed }

func (q *queue) hasRoomForHistory() bool { return q.loaded < 2*q.limit }

// offer adds new events, unless there is no room for them.
func (q *queue) offer(next *item) bool {
	if len(q.responses) == 0 {
		next.size = min(next.batch.size, q.limit/2) // even the largest revision leaves room for others
		q.push(next)
		return true
	}
	if q.responses[len(q.responses)-1].batch != next.batch {
		next.size = next.batch.size
	}
	needed := q.size + next.size + responseOverhead
	if kept := q.limit / quietShare; next.watcher.queued+next.size > kept/2 {
		needed += kept
	}
	if !q.borrow(needed - q.limit - q.borrowed) {
		return false
	}
	q.push(next)
	return true
}

// borrow takes bytes from the reserve, if that is possible or they are not needed.
func (q *queue) borrow(bytes int) bool {
	if bytes <= 0 {
		return true
	}
	if q.borrowed+bytes > reserveFactor*q.limit {
		return false
	}
	if q.reserve.Add(-int64(bytes)) < 0 {
		q.reserve.Add(int64(bytes))
		return false
	}
	q.borrowed += bytes
	return true
}

// take removes the responses that can be sent now. It passes over a watcher that waits for a read, or
// that has had half of the limit, and returns those watchers, too.
func (q *queue) take() (taken []Response, passed []*watcher) {
	const held = -1
	given, left := map[int64]int{}, q.responses[:0] // bytes by the ID, which a new watcher can reuse
	for i, next := range q.responses {
		bytes := given[next.WatchID]
		// The progress of the stream speaks for all watchers, and clients match creations by their order.
		if next.Created && bytes == held || !next.Created && next.WatchID == noID && next.watcher == nil && len(left) > 0 {
			left = append(left, q.responses[i:]...)
			break
		}
		if bytes != held && next.watcher != nil && (next.unread || bytes > q.limit/2) {
			bytes, given[next.WatchID], passed = held, held, append(passed, next.watcher)
		}
		if bytes == held {
			left = append(left, next)
			continue
		}
		taken, q.size = append(taken, next.Response), q.size-next.size
		if w := next.watcher; w != nil {
			given[w.ID] += next.size + next.loaded
			w.queued -= next.size
			q.load(next, -next.loaded)
		}
	}
	clear(q.responses[len(left):])
	if q.responses = left; len(left) == 0 {
		q.responses = nil
	}
	q.giveBack()
	return taken, passed
}

func (q *queue) discard() {
	q.responses, q.size = nil, 0
	q.giveBack()
}

// giveBack announces new room, and returns the bytes that are no longer needed to the reserve.
func (q *queue) giveBack() {
	needed := min(q.borrowed, max(0, q.size+q.limit/quietShare-q.limit))
	q.reserve.Add(int64(q.borrowed - needed))
	q.borrowed = needed
	if q.taken != nil {
		close(q.taken)
		q.taken = nil
	}
}

// nextTake is closed by the next take.
func (q *queue) nextTake() <-chan struct{} {
	if q.taken == nil {
		q.taken = make(chan struct{})
	}
	return q.taken
}
