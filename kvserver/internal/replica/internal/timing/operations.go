// Package timing remembers how long a member's recent work took. Its types are safe for concurrent
// use, and their zero values are ready.
package timing

import (
	"slices"
	"sync"
	"time"
)

// Kept is how many finished operations are remembered.
const Kept = 32

// Operations are the latest operations of one kind, such as syncs.
type Operations struct {
	mu       sync.Mutex
	running  []time.Time
	finished [Kept]span
	count    int
}

type span struct{ began, ended time.Time }

// Begin notes an operation that runs until End or Drop is called with the same time.
func (o *Operations) Begin(began time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.running = append(o.running, began)
}

// Drop ends an operation whose duration cannot be compared with the others.
func (o *Operations) Drop(began time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if i := slices.Index(o.running, began); i >= 0 {
		o.running = slices.Delete(o.running, i, i+1)
	}
}

// End records a finished operation.
func (o *Operations) End(began, ended time.Time) {
	defer o.Drop(began)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.finished[o.count%Kept] = span{began, ended}
	o.count++
}

// Pending returns the age of the oldest running operation, 0 if none runs.
func (o *Operations) Pending(now time.Time) (age time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, began := range o.running {
		age = max(age, now.Sub(began))
	}
	return age
}

// Median returns the median duration of the latest operations that ended after since, and their
// number. Of two middle values it takes the shorter.
func (o *Operations) Median(latest int, since time.Time) (median time.Duration, samples int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	durations := make([]time.Duration, 0, Kept)
	for i := range min(latest, o.count, Kept) {
		if s := o.finished[(o.count-1-i)%Kept]; s.ended.After(since) {
			durations = append(durations, s.ended.Sub(s.began))
		}
	}
	if len(durations) == 0 {
		return 0, 0
	}
	slices.Sort(durations)
	return durations[(len(durations)-1)/2], len(durations)
}

// Mean returns the mean duration of the remembered operations; 0 without any.
func (o *Operations) Mean() (mean time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	kept := o.finished[:min(o.count, Kept)]
	for _, s := range kept {
		mean += s.ended.Sub(s.began) / time.Duration(len(kept))
	}
	return mean
}

// Dominate reports whether operations of at least the given length fill half of the time since began.
func (o *Operations) Dominate(length time.Duration, began, now time.Time) bool {
	var filled time.Duration
	if pending := o.Pending(now); pending >= length {
		filled = pending
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, s := range o.finished {
		if took := s.ended.Sub(s.began); took >= length && s.ended.After(began) {
			filled += min(took, s.ended.Sub(began))
		}
	}
	return filled > now.Sub(began)/2
}
