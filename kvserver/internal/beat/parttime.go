package beat

import (
	"sync/atomic"
	"time"
)

const (
	// turn is how long background work runs at least, and how long it then pauses.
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
	if l == nil {
		return func() {}
	}
	since, requests := time.Now(), l.Requests()
	var served time.Time
	return func() {
		if time.Since(since) < turn {
			return
		}
		if count := l.Requests(); count != requests {
			requests, served = count, time.Now()
		}
		hurried := l.waiting.Load() > 0 || urgent != nil && urgent()
		since = time.Now()
		if !hurried && since.Sub(served) < serving {
			<-time.After(turn)
			// A busy machine ends a pause late, and the work then gets as much more time.
			since = time.Now().Add(time.Since(since) - turn)
		}
	}
}
