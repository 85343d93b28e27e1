package replica

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// From this round trip on, waiting for an answer costs more than another message.
	distantRoundTrip = time.Millisecond
	// A round trip is remembered for one to two such periods.
	roundTripPeriod = 15 * time.Second
	// The network, and not the disks or the processors, decides the duration of an exchange that takes less than so many
	// times its round trips.
	slowRoundTrips = 4
	// Distant members begin up to overlapping exchanges of one kind in the time of one, and have at most maxOpen under way.
	overlapping, maxOpen = 8, 32
)

// roundTrips are the shortest recent ones to the other members. Longer ones have also waited for a processor.
type roundTrips struct {
	quorum atomic.Int64 // the time in which the fastest quorum answers; see survey

	mu              sync.Mutex
	began           time.Time // of the current period
	current, before map[uint64]time.Duration
}

func (r *roundTrips) observe(member uint64, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := time.Now(); now.Sub(r.began) >= roundTripPeriod {
		r.began, r.before, r.current = now, r.current, map[uint64]time.Duration{}
	}
	if known, ok := r.current[member]; !ok || took < known {
		r.current[member] = took
	}
}

// to returns 0 for a member that is near, or has not answered lately.
func (r *roundTrips) to(member uint64) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	shortest, ok := r.current[member]
	if earlier, known := r.before[member]; known && (!ok || earlier < shortest) {
		shortest = earlier
	}
	if shortest < distantRoundTrip {
		return 0
	}
	return shortest
}

// toQuorum returns 0 if a quorum is near, or has never answered.
func (r *roundTrips) toQuorum() time.Duration { return time.Duration(r.quorum.Load()) }

// spacing limits the rate of exchanges with distant members. After a pause, several can begin at once.
type spacing struct{ due time.Time }

// wait returns how long the next exchange must wait, if one takes the given time on the network.
func (s *spacing) wait(network time.Duration) time.Duration { return time.Until(s.due) - network }

func (s *spacing) begin(network time.Duration) {
	// Exchanges that had no need to wait run up no debt.
	owed := min(max(time.Until(s.due), 0), network)
	s.due = time.Now().Add(owed + network/overlapping)
}

// window decides when the next exchange with other members begins. One goroutine calls enter.
type window struct {
	near    int32 // how many may always be under way
	open    atomic.Int32
	took    atomic.Int64 // the last exchange
	left    chan struct{}
	spacing spacing
}

func newWindow(near int32) *window { return &window{near: near, left: make(chan struct{}, 1)} }

// widens reports whether the network decides the duration of the exchanges. Otherwise more of them would only
// queue for the same disks and processors.
func (w *window) widens(network time.Duration) bool {
	return time.Duration(w.took.Load()) < slowRoundTrips*network
}

// enter waits until an exchange may begin, or ctx ends. Call leave after the exchange.
func (w *window) enter(ctx context.Context, network time.Duration) (leave func()) {
	for w.open.Load() >= w.near && ctx.Err() == nil {
		var due <-chan time.Time
		if w.widens(network) && w.open.Load() < maxOpen {
			wait := w.spacing.wait(network)
			if wait <= 0 {
				break
			}
			due = time.After(wait)
		}
		select {
		case <-w.left:
		case <-due:
		case <-ctx.Done():
		}
	}
	w.open.Add(1)
	w.spacing.begin(network)
	began := time.Now()
	return func() {
		w.took.Store(int64(time.Since(began)))
		w.open.Add(-1)
		select {
		case w.left <- struct{}{}:
		default:
		}
	}
}
