package rpcserver

import (
	"slices"

	"golang.org/x/net/http2"

	"muster/kvserver/internal/base/intake"
)

// count enters bytes of a unary request into the account. whole is its size, or 0 while that is unknown.
//
// A large request gets the window for all its bytes when it is admitted. The window of the connection is never
// withheld: the requests that wait would use it up, and the admitted ones could not end.
func (s *stream) count(bytes, whole int) error {
	if whole > intake.Window && !s.asked {
		s.asked = true
		decided, err := s.request.Ask(whole)
		if err != nil {
			return err
		}
		select {
		case <-decided:
			s.credit(whole)
		default:
			go func() { <-decided; s.credit(whole) }() // the end of the stream also decides
		}
	}
	if len(s.message) > intake.Window && whole > cap(s.message) { // it is admitted, and growing in steps would leave garbage
		s.message = slices.Grow(s.message, whole-len(s.message))
	}
	return s.request.Received(bytes)
}

// Abort implements intake.Source.
func (s *stream) Abort() {
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case s.ended || s.complete:
		return
	case s.handled: // by grpc-go, which waits for more of it
		s.end(intake.ErrBusy)
		c.output.reset(s.id, http2.ErrCodeRefusedStream)
	default:
		s.last = failure(intake.ErrBusy, true)
		c.close(s)
	}
	c.flushLater()
}
