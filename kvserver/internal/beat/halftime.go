package beat

import (
	"context"
	"time"
)

const (
	// shortestPause is how long work continues without a pause at most, except for single slow operations.
	shortestPause = 2 * time.Millisecond
	// longestPause keeps a wait for a lock or for the disk from counting as work.
	longestPause = 100 * time.Millisecond
)

// HalfTime returns a function that pauses as long as its caller has worked since the last pause.
func HalfTime(ctx context.Context) (pause func()) {
	since := time.Now()
	return func() {
		worked := time.Since(since)
		if worked < shortestPause {
			return
		}
		select {
		case <-time.After(min(worked, longestPause)):
		case <-ctx.Done():
		}
		since = time.Now()
	}
}
