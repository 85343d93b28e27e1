package rpcserver

import (
	"context"
	"time"

	"golang.org/x/net/http2"
)

const (
	// maxAbandoned is how many handlers of canceled requests may run for one connection before its
	// next request waits for them (CVE-2023-44487).
	maxAbandoned = 1000
	// abandonedTimeout is how long that request waits for the next handler to end. Then the client
	// is disconnected.
	abandonedTimeout = 10 * time.Second
)

// awaitAbandoned waits while too many handlers of canceled requests run. The lock is held, but not
// during the wait.
func (c *conn) awaitAbandoned() (err error) {
	for err == nil && c.abandoned > maxAbandoned {
		c.mu.Unlock()
		select {
		case <-c.fewerAbandoned:
		case <-c.ctx.Done():
			err = c.ctx.Err()
		case <-time.After(abandonedTimeout):
			err = http2.ConnectionError(http2.ErrCodeEnhanceYourCalm)
		}
		c.mu.Lock()
	}
	return err
}

// returned records that the handler has ended, and reports whether its result is still to be sent.
// The lock is held.
func (s *stream) returned() bool {
	s.handled = false
	s.request.Close()
	if s.abandoned {
		s.conn.abandoned--
		select {
		case s.conn.fewerAbandoned <- struct{}{}:
		default:
		}
	}
	return !s.ended && !s.done
}

// end stops a request that the client does not wait for any more. The reason is context.Canceled or
// context.DeadlineExceeded. The lock is held.
func (s *stream) end(reason error) {
	if s.ended {
		return
	}
	s.remove()
	if s.abandoned = s.handled; s.abandoned {
		s.conn.abandoned++
	}
	s.call.end(reason)
	if s.body != nil {
		s.body.finish(reason)
	}
	if s.written != nil {
		s.written.Broadcast()
	}
}

// remove takes the stream from its connection and frees its response. The lock is held.
func (s *stream) remove() {
	s.ended = true
	delete(s.conn.streams, s.id)
	if !s.handled { // a handler that still runs has the message
		s.request.Close()
	}
	s.discard()
}

// discard frees the unsent rest of the response. The lock is held.
func (s *stream) discard() {
	for _, part := range s.rest {
		s.free(part)
	}
	s.conn.untaken.Add(-s.untaken)
	if s.hold != nil {
		s.hold.Release()
	}
	s.data, s.part, s.rest, s.hold, s.untaken = nil, nil, nil, nil, 0
}

// canceled handles the client's RST_STREAM.
func (c *conn) canceled(id uint32) error {
	if id > c.opened {
		return http2.ConnectionError(http2.ErrCodeProtocol)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.streams[id]; s != nil {
		s.end(context.Canceled)
		c.closeIfDone()
	}
	return nil
}

// reset ends a request with RST_STREAM.
func (c *conn) reset(id uint32, code http2.ErrCode) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.streams[id]; s != nil {
		s.end(context.Canceled)
	}
	c.output.reset(id, code)
	c.flushLater()
}
