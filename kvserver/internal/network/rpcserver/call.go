package rpcserver

import (
	"context"
	"sync"
	"time"

	"golang.org/x/net/http2"

	"muster/kvserver/internal/base/periodic"
)

// tick is how often the server looks for requests that take too long.
const tick = 100 * time.Millisecond

// trimTicks is after how many ticks goroutines that were not needed end.
const trimTicks = 10

// call is the context of one request. It costs less than one of the package context: a channel is
// created when somebody waits for it, and no timer is needed, because the server checks the time
// limits of all requests every tick.
type call struct {
	values context.Context // of all requests with the same header fields

	mu       sync.Mutex
	err      error
	done     chan struct{} // nil until somebody asks
	deadline time.Time     // that the client has set, or zero
	limit    time.Time     // set by Limit, or zero
	after    map[*func()]struct{}
}

var _ context.Context = (*call)(nil)

// Deadline implements context.Context.
func (c *call) Deadline() (time.Time, bool) { return c.deadline, !c.deadline.IsZero() }

// Value implements context.Context.
func (c *call) Value(key any) any { return c.values.Value(key) }

// Err implements context.Context.
func (c *call) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Done implements context.Context.
func (c *call) Done() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.done == nil {
		c.done = make(chan struct{})
		if c.err != nil {
			close(c.done)
		}
	}
	return c.done
}

// AfterFunc is what the package context calls for contexts that are derived from this one.
func (c *call) AfterFunc(f func()) (stop func() bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		go f()
		return func() bool { return false }
	}
	if c.after == nil {
		c.after = map[*func()]struct{}{}
	}
	c.after[&f] = struct{}{}
	return func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		_, waits := c.after[&f]
		delete(c.after, &f)
		return waits
	}
}

// end ends the context.
func (c *call) end(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return
	}
	c.err = err
	if c.done != nil {
		close(c.done)
	}
	for f := range c.after {
		go (*f)()
	}
	c.after = nil
}

// expire ends the context if the time of Limit is over.
func (c *call) expire(now time.Time) {
	c.mu.Lock()
	over := !c.limit.IsZero() && now.After(c.limit)
	c.mu.Unlock()
	if over {
		c.end(context.DeadlineExceeded)
	}
}

// Limit bounds the time that a part of a request takes, to about a tick: the request ends unless
// Unlimit is called in time. It replaces context.WithTimeout, which takes longer.
func (s *stream) Limit(timeout time.Duration) {
	s.call.mu.Lock()
	s.call.limit = time.Now().Add(timeout)
	s.call.mu.Unlock()
}

// Unlimit ends the part that began with Limit.
func (s *stream) Unlimit() {
	s.call.mu.Lock()
	s.call.limit = time.Time{}
	s.call.mu.Unlock()
}

// Limited is a context with Limit and Unlimit.
type Limited interface {
	context.Context
	Limit(timeout time.Duration)
	Unlimit()
}

var _ Limited = (*stream)(nil)

// expire checks the time limits of all requests every tick, until the server stops.
func (s *Server) expire() {
	ticks := 0
	for now := range periodic.Every(s.base.Done(), s.config.Platform.Interval(tick)) {
		if ticks++; ticks%trimTicks == 0 {
			s.workers.trim()
		}
		s.mu.Lock()
		for c := range s.conns {
			c.expire(now)
		}
		s.mu.Unlock()
	}
}

func (c *conn) expire(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.streams {
		s.call.expire(now)
		if !s.done && !s.deadline.IsZero() && now.After(s.deadline) {
			s.end(context.DeadlineExceeded)
			c.output.reset(s.id, http2.ErrCodeCancel) // as grpc-go does
		}
	}
	c.flushLater() // see flushSoon
}
