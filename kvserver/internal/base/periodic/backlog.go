package periodic

import (
	"context"
	"time"
)

const (
	// bulkOperations is far more than a transaction of Kubernetes has.
	bulkOperations = 16
	// While the removal of history is behind, such a transaction waits for each of its operations.
	operationWait, longestWait = 10 * time.Millisecond, time.Second
)

// SetBehind says whether history is written faster than it is removed. It is for one goroutine.
func (l *Load) SetBehind(behind bool) {
	switch {
	case l == nil:
	case behind:
		l.caughtUp.CompareAndSwap(nil, new(make(chan struct{})))
	case l.caughtUp.Load() != nil:
		close(*l.caughtUp.Swap(nil))
	}
}

// Slowed is how long SlowBulk has delayed transactions in all.
func (l *Load) Slowed() time.Duration { return time.Duration(l.slowed.Load()) }

// SlowBulk delays a transaction with many puts and deletions while the removal of history is behind.
func (l *Load) SlowBulk(ctx context.Context, operations int) {
	if l == nil || operations < bulkOperations {
		return
	}
	caughtUp := l.caughtUp.Load()
	if caughtUp == nil {
		return
	}
	wait := min(time.Duration(operations)*operationWait, longestWait)
	if deadline, limited := ctx.Deadline(); limited { // the request must not fail for this
		wait = min(wait, time.Until(deadline)/4)
	}
	began := time.Now()
	select {
	case <-*caughtUp:
	case <-ctx.Done():
	case <-time.After(wait):
	}
	l.slowed.Add(int64(time.Since(began)))
}
