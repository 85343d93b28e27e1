package watch

import (
	"maps"
	"slices"
	"time"
)

// Stats are the numbers of a registry at one moment.
type Stats struct {
	Streams, Watchers int64
	// Slow watchers catch up from the history.
	Slow int64
	// Pending events wait for being handed to the watchers, and Delivered ones
	// were taken by streams.
	Pending, Delivered int64
}

// Stats returns the present numbers.
func (r *Registry) Stats() Stats {
	r.mu.Lock()
	streams, watchers := int64(len(r.streams)), int64(r.watchers-len(r.followers))
	slow := watchers - int64(r.synced)
	r.mu.Unlock()
	return Stats{
		Streams: streams, Watchers: watchers, Slow: slow,
		Pending: r.feed.events(), Delivered: r.delivered.Load(),
	}
}

func (f *feed) events() (n int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, revision := range f.waiting {
		n += int64(len(revision.events))
	}
	return n
}

// Delay returns how long the watcher that is furthest behind has been waiting for events. It does not
// include responses that Next has returned.
func (r *Registry) Delay() (longest time.Duration) {
	r.mu.Lock()
	streams := slices.Collect(maps.Keys(r.streams))
	r.mu.Unlock()
	now := time.Now()
	note := func(since time.Time) {
		if !since.IsZero() {
			longest = max(longest, now.Sub(since))
		}
	}
	for _, s := range streams {
		s.mu.Lock()
		for _, next := range s.queue.responses {
			note(next.since)
		}
		for _, w := range s.watchers {
			if !w.gone {
				note(w.behind)
			}
		}
		s.mu.Unlock()
	}
	r.feed.mu.Lock()
	defer r.feed.mu.Unlock()
	if len(r.feed.waiting) > 0 {
		note(r.feed.waiting[0].applied)
	}
	return longest
}
