// Package periodic paces the background work of a member. Periodic tasks run at the same moments, because
// waking an idle process costs more than most of them do.
package periodic

import (
	"iter"
	"time"
)

// Every yields at each multiple of the interval until done is closed. It skips the moments that the caller misses.
func Every(done <-chan struct{}, interval time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		timer := time.NewTimer(Until(interval))
		defer timer.Stop()
		for ; ; timer.Reset(Until(interval)) {
			select {
			case now := <-timer.C:
				if !yield(now) {
					return
				}
			case <-done:
				return
			}
		}
	}
}

// Until returns the time until the next multiple of the interval. A step of the clock only shifts the moments.
func Until(interval time.Duration) time.Duration {
	left := interval - (time.Duration(time.Now().UnixNano()) % interval).Abs()
	if left < interval/10 { // the last wait has ended just before its moment
		left += interval
	}
	return left
}
