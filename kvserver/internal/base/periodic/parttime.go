package periodic

import (
	"sync/atomic"
	"time"
)

const (
	// turn is how long background work runs at least between two pauses.
	turn = 2 * time.Millisecond
	// serving is how long a member counts as serving after a request.
	serving = 20 * time.Millisecond
)

// Load decides when the background work of a member pauses. With a nil Load it never does.
type Load struct {
	// Requests returns a number that grows with each request that the member serves or applies.
	Requests func() int64
	// Quota is in bytes; a value below 1 means no quota.
	Quota int64

	waiting  atomic.Int32
	caughtUp atomic.Pointer[chan struct{}] // nil unless the removal of history is behind
	slowed   atomic.Int64                  // nanoseconds
}

// Hurry ends all pauses until done is called. It is for a request that waits for background work, or for its lock.
func (l *Load) Hurry() (done func()) {
	if l == nil {
		return func() {}
	}
	l.waiting.Add(1)
	return func() { l.waiting.Add(-1) }
}

// NearQuota reports whether so many bytes are more than three quarters of the quota.
func (l *Load) NearQuota(used int64) bool { return l != nil && l.Quota > 0 && used > l.Quota/4*3 }

// PartTime returns a function for one goroutine to call between small steps. It pauses for at most half of the time,
// and only while requests are being served and the work is not urgent. urgent may be nil.
func (l *Load) PartTime(urgent func() bool) (pause func()) {
	return l.newWork(nil, serving, func() float64 {
		if urgent != nil && urgent() {
			return 1
		}
		return 0.5
	}).pause
}

// work is background work that takes turns with the requests.
type work struct {
	load    *Load
	stop    <-chan struct{}
	serving time.Duration  // how long the member counts as serving after a request
	share   func() float64 // of the time, while the member serves

	since, served time.Time // the start of the turn, and when a new request was noticed
	requests      int64
	paused        time.Duration
}

func (l *Load) newWork(stop <-chan struct{}, serving time.Duration, share func() float64) *work {
	w := &work{load: l, stop: stop, serving: serving, share: share, since: time.Now()}
	if l != nil {
		w.requests = l.Requests()
	}
	return w
}

func (w *work) pause() {
	if w.load == nil || time.Since(w.since) < turn {
		return
	}
	w.since = time.Now()
	if count := w.load.Requests(); count != w.requests {
		w.requests, w.served = count, w.since
	}
	share := w.share()
	if share >= 1 || w.load.waiting.Load() > 0 || w.since.Sub(w.served) >= w.serving {
		return
	}
	ratio := (1 - share) / share
	length := time.Duration(float64(turn) * ratio)
	select {
	case <-time.After(length):
	case <-w.stop:
	}
	paused := time.Since(w.since)
	w.paused += paused
	// A busy machine ends a pause late, and the work then gets its share of that time, too.
	w.since = time.Now().Add(time.Duration(float64(max(paused-length, 0)) / max(ratio, 1)))
}
