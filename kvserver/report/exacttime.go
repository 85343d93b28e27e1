package report

import (
	"slices"
	"time"
)

// ExactTime returns the beginning or the end of a recovery window for a time that is how lists show them, in
// whole seconds, unless a window contains that time. muster and musterd must agree on it.
func ExactTime[W any](windows []W, bounds func(W) (from, to time.Time), at time.Time) time.Time {
	var begins, ends []time.Time
	for _, w := range windows {
		from, to := bounds(w)
		if !at.Before(from) && !at.After(to) {
			return at
		}
		if from.Truncate(time.Second).Equal(at) {
			begins = append(begins, from)
		}
		if to.Add(time.Second - 1).Truncate(time.Second).Equal(at) {
			ends = append(ends, to)
		}
	}
	return slices.Concat(begins, ends, []time.Time{at})[0]
}
