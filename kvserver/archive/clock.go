package archive

import (
	"cmp"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// The times in an archive come from the clocks of its leaders, which can be wrong. Only the order
// of the entries is certain. This file has the rules that decide how far a time is trusted.

const (
	// minSnapshots are never deleted, whatever their times are.
	minSnapshots = 3
	// longestGap is more than the time between two snapshots of a running cluster.
	longestGap = snapshotAge + time.Hour
	// futureSlack is how far a correct clock may be ahead of this machine's.
	futureSlack = time.Minute
)

// horizon returns the newest snapshot that is certainly older than keep. Three measures must
// agree: the leader's clock, the store's clock (stored, by name), and the sum of the times between
// the later snapshots. That sum leaves out the largest time and all impossible ones, so that a
// step of the clock adds nothing.
func horizon(objects []object, stored map[string]time.Time, now time.Time, keep time.Duration) (object, bool) {
	snapshots := slices.DeleteFunc(slices.Clone(objects), func(o object) bool { return !o.snapshot })
	var sum, largest time.Duration
	for i := len(snapshots) - 2; i >= 0; i-- {
		s, newest := snapshots[i], snapshots[len(snapshots)-1]
		if gap := snapshots[i+1].time.Sub(s.time); gap > 0 && gap <= longestGap {
			sum, largest = sum+gap, max(largest, gap)
		}
		oldInStore := stored[s.name].IsZero() || stored[newest.name].Sub(stored[s.name]) >= keep
		if len(snapshots)-i >= minSnapshots && sum-largest >= keep && now.Sub(s.time) >= keep && oldInStore {
			return s, true
		}
	}
	return object{}, false
}

// nearestBefore returns the position of the item with the latest time that is not after at, or -1.
// That item belongs to the state at that time, and so do all items before it in the log, even
// those that a wrong clock has dated later.
func nearestBefore[T any](items []T, timeOf func(T) time.Time, at time.Time) int {
	best := -1
	for i, item := range items {
		if t := timeOf(item); !t.After(at) && (best < 0 || !t.Before(timeOf(items[best]))) {
			best = i
		}
	}
	return best
}

// entriesUntil returns how many entries belong to the state at a time. The entries before them
// have reached the time since.
func entriesUntil(logs []*raft.Log, since, at time.Time) int {
	n := nearestBefore(logs, func(l *raft.Log) time.Time { return l.AppendedAt }, at) + 1
	if n > 0 && logs[n-1].AppendedAt.Before(since) {
		n = 0
	}
	for n < len(logs) && !logs[n].AppendedAt.After(at) {
		n++
	}
	return n
}

// extent returns the times of the first and the last state of some objects. Times in the future
// count only if there are no others.
func extent(objects []object, now time.Time) (from, to time.Time) {
	past := slices.DeleteFunc(slices.Clone(objects), func(o object) bool { return o.time.After(now.Add(futureSlack)) })
	if len(past) == 0 {
		past = objects
	}
	first := slices.MinFunc(past, func(a, b object) int { return cmp.Compare(a.last, b.last) })
	return first.time, slices.MaxFunc(past, func(a, b object) int { return a.time.Compare(b.time) }).time
}
