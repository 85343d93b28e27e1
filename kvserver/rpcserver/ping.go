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
	idlePing = 2 * time.Hour
)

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
	c.output.ping(true, f.Data)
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
