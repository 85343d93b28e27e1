package remote

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"muster/provision/remote/internal/openssh"
)

const (
	// tripsOfACall covers a forwarded connection, its TLS handshake and a few requests, twice.
	tripsOfACall = 20
	// tripsOfADial covers the answer to a new connection, also through a relay.
	tripsOfADial = 3
	// longestTrip keeps one stalled session from stretching every later deadline.
	longestTrip = 3 * time.Second
	// A link is fast if it carries probePackets of probeBytes within probeTime, which is 16 MB/s. At twice
	// that speed, compression takes longer than it saves.
	probePackets, probeBytes, probeTime = 32, 16 << 10, 32 * time.Millisecond
	probeTries, probeBudget             = 6, 500 * time.Millisecond
)

// link has the moving average of the round trip to a host. Opening a session takes one round trip, so
// each command measures it.
type link struct {
	trip atomic.Int64
	// near is set by a round trip within probeTime.
	near   atomic.Bool
	probed sync.Once
	slow   bool
}

func (l *link) measured(trip time.Duration) {
	if trip < probeTime {
		l.near.Store(true)
	}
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
	return onHost + h.conns.link.trips(tripsOfACall).Round(time.Second)
}

// Slow reports whether the link to the host limits a large transfer. The first call measures it.
func (h *Host) Slow() bool {
	l := &h.conns.link
	probe := h.probe
	if openssh.MasterOf(h.client) != nil {
		probe = h.probeBySession
	}
	l.probed.Do(func() { l.slow = !l.near.Load() || isSlow(probe, compressionTime) })
	return l.slow
}

// isSlow compares the time to send some bytes with the time to compress them. A busy processor
// stretches both, and can spoil single tries.
func isSlow(send, compress func() time.Duration) bool {
	var spent time.Duration
	for try := 0; try < probeTries && spent < probeBudget; try++ {
		took := send()
		if took < probeTime || took < probeBudget && took < 2*compress() {
			return false
		}
		spent += took
	}
	return true
}

func compressionTime() time.Duration {
	var sample []byte
	for i := uint64(0); len(sample) < probePackets*probeBytes; i++ {
		sample = fmt.Appendf(sample, `{"name":"field-%d","value":"%x"},`, i%40, i*0x9e3779b97f4a7c15)
	}
	begun := time.Now()
	compress(sample)
	return time.Since(begun)
}

// probe sends requests that a server must decline (RFC 4254, 4). The start of a process would take longer than the data.
func (h *Host) probe() time.Duration {
	return timeProbe(func(begun time.Time) {
		filling := make([]byte, probeBytes)
		for i := 1; i <= probePackets && time.Since(begun) < probeBudget; i++ {
			_, _, _ = h.client.SendRequest("speed@muster.invalid", i == probePackets, filling) // the transfer reports a lost connection
		}
	})
}

// probeBySession is probe for a master of OpenSSH, which passes no such requests on.
func (h *Host) probeBySession() time.Duration {
	script := fmt.Sprintf("echo; head -c %d >/dev/null; echo", probeBytes*probePackets)
	p, err := h.Start(Command{Label: "measure the link", Script: script, AsLogin: true})
	if err != nil {
		return probeBudget
	}
	defer p.Close() //nolint:errcheck // the transfer reports a lost connection
	filling := make([]byte, probeBytes*probePackets)
	_, _ = rand.Read(filling) // ssh may compress
	_, _ = io.CopyN(io.Discard, p.Stdout, 1)
	return timeProbe(func(time.Time) {
		_, _ = p.Stdin.Write(filling)
		_, _ = io.CopyN(io.Discard, p.Stdout, 1)
	})
}

func timeProbe(send func(begun time.Time)) time.Duration {
	begun, answered := time.Now(), make(chan struct{})
	go func() {
		defer close(answered)
		send(begun)
	}()
	select {
	case <-answered:
	case <-time.After(probeBudget):
	}
	return time.Since(begun)
}
