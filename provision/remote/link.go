package remote

import (
	"cmp"
	"sync/atomic"
	"time"
)

const (
	// tripsOfACall covers a forwarded connection, its TLS handshake and a few requests, twice.
	tripsOfACall = 20
	// tripsOfADial covers the answer to a new connection, also through a relay.
	tripsOfADial = 3
	// longestTrip keeps one stalled session from stretching every later deadline.
	longestTrip = 3 * time.Second
)

// link is the moving average of the round trip to a host. Opening a session takes one round trip, so
// each command measures it.
type link struct{ trip atomic.Int64 }

func (l *link) measured(trip time.Duration) {
	latest := int64(min(trip, longestTrip))
	l.trip.Store((cmp.Or(l.trip.Load(), latest) + latest) / 2)
}

func (l *link) trips(n int64) time.Duration { return time.Duration(n * l.trip.Load()) }

// Limit returns the time limit for a call through this connection that may take so long on the host
// itself. A nil Host adds nothing.
func (h *Host) Limit(onHost time.Duration) time.Duration {
	if h == nil {
		return onHost
	}
	return onHost + h.link.trips(tripsOfACall).Round(time.Second)
}
