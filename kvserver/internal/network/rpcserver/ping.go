package rpcserver

import (
	"context"
	"sync"
	"time"

	"golang.org/x/net/http2"
)

const (
	// pingStrikes is how many pings too early a client may send in a row.
	pingStrikes = 2
	// idlePing is the shortest interval between pings of a client without requests.
	idlePing   = 2 * time.Hour
	probeDelay = 100 * time.Millisecond
)

// windowProbe is the ping with which a client of grpc-go measures the bandwidth. The client enlarges
// its window only at a new maximum. A prompt answer on an idle connection sets a maximum that a busy
// one never reaches, and watch events then wait for a small window. So the answer takes probeDelay.
var windowProbe = [8]byte{2, 4, 16, 16, 9, 14, 7, 7}

// pingRule decides whether a client sends too many pings, as grpc-go does.
type pingRule struct {
	shortest time.Duration
	last     time.Time
	strikes  int
	answered uint64 // responses until the last ping
}

// ping answers a ping.
func (c *conn) ping(f *http2.PingFrame) error {
	if f.IsAck() {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if f.Data == windowProbe && !c.probed {
		c.probed = true
		time.AfterFunc(probeDelay, c.answerProbe)
	} else {
		c.output.ping(true, f.Data)
	}

	if c.pings.tooMany(time.Now(), len(c.streams) == 0, c.output.responses) {
		c.output.goAway(c.opened, http2.ErrCodeEnhanceYourCalm, []byte("too_many_pings")...)
		c.draining = true
		for _, s := range c.streams {
			s.end(context.Canceled)
		}
	}
	c.flushSoon()
	return nil
}

func (c *conn) answerProbe() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.probed = false
	c.output.ping(true, windowProbe)
	c.flushNow()
}

func (r *pingRule) tooMany(now time.Time, idle bool, responses uint64) bool {
	defer func() { r.last, r.answered = now, responses }()
	if r.shortest == 0 {
		return false
	}
	if responses != r.answered {
		r.strikes = 0
		return false
	}
	shortest := r.shortest
	if idle {
		shortest = idlePing
	}
	if now.Sub(r.last) < shortest {
		r.strikes++
	}
	return r.strikes > pingStrikes
}

// keepAlive sends a ping when the client has sent nothing for an interval, and closes the connection
// if there is no response.
func (c *conn) keepAlive() (stop func()) {
	interval, timeout := c.server.config.PingInterval, c.server.config.PingTimeout
	if interval <= 0 || timeout <= 0 {
		return func() {}
	}
	var mu sync.Mutex
	var timer *time.Timer
	seen, pinged := uint64(0), false
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(interval, func() {
		mu.Lock()
		defer mu.Unlock()
		now := c.frames.Load()
		switch {
		case now != seen:
			pinged = false
		case pinged:
			_ = c.raw.Close()
			return
		default:
			pinged = true
			c.mu.Lock()
			c.output.ping(false, [8]byte{})
			c.flushLater()
			c.mu.Unlock()
		}
		seen = now
		if pinged {
			timer.Reset(timeout)
		} else {
			timer.Reset(interval)
		}
	})
	return func() { timer.Stop() }
}
