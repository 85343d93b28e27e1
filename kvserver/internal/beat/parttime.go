package beat

import (
	"context"
	"runtime"
	"time"
)

const (
	// shortestPause is how long work continues without a pause at most, except for single slow operations.
	shortestPause = 2 * time.Millisecond
	// longestPause keeps a wait for a lock or for the disk from counting as work.
	longestPause = 100 * time.Millisecond
)

// FewProcessors reports whether one large task can leave no processor for requests.
func FewProcessors() bool { return runtime.GOMAXPROCS(0) <= 2 }

// PartTime returns a function that pauses its caller for half of the time, or three quarters with FewProcessors.
// With a deadline, the pauses end after a fifth of the time, so that the rest is left for the work.
func PartTime(ctx context.Context) (pause func()) {
	restPerWork := 1
	if FewProcessors() {
		restPerWork = 3
	}
	since := time.Now()
	deadline, limited := ctx.Deadline()
	hurryAt := since.Add(deadline.Sub(since) / 5)
	return func() {
		worked := time.Since(since)
		if hurries := limited && time.Now().After(hurryAt); hurries || worked < shortestPause {
			return
		}
		Rest(ctx, time.Duration(restPerWork)*worked)
		since = time.Now()
	}
}

// Rest pauses for a time, but not longer than longestPause.
func Rest(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(min(d, longestPause)):
	case <-ctx.Done():
	}
}
