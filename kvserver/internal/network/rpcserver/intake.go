package rpcserver

import (
	"container/list"
	"sync/atomic"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	// narrowWindow replaces requestWindow for the streams of a connection once a request has had to wait.
	narrowWindow = 64 << 10
	// A connection may send large requests of maxAdmitted bytes at a time, and all connections of maxAdmittedInAll.
	// Each may always send one.
	maxAdmitted, maxAdmittedInAll = 32 << 20, 128 << 20
	// maxReceived bounds what a connection has sent for its open requests.
	maxReceived = 128 << 20
)

var errTooManyRequests = status.Errorf(codes.ResourceExhausted,
	"musterd: the open requests of this connection have more than %d MiB; send fewer at a time", maxReceived>>20)

// intake is the account of the requests of a connection, from their first byte to the end of their response.
// The lock of the connection protects it.
//
// A large request is admitted as a whole, and then gets the window for all its bytes. The window of the connection
// is never withheld: the requests that wait would use it up, and the admitted ones could not end.
type intake struct {
	received, admitted int
	waiting            list.List // of streams, in the order of their first bytes
	narrow             bool
	inAll              *atomic.Int64 // admitted by the server
}

// portion is the part of one request in the intake.
type portion struct {
	received int
	size     int           // of a large request; 0 until that is known
	place    *list.Element // nil unless it waits
}

// count adds bytes of a request that has a size, or 0 if that is not known.
func (s *stream) count(bytes, size int) error {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	in := &s.conn.intake
	if s.ended {
		return nil
	}
	isAdmitted := s.portion.size > 0 && s.portion.place == nil
	isSmallMessage := s.head.stream != nil && s.portion.received+bytes <= narrowWindow // a refusal would end all watches of the stream
	if in.received+bytes > maxReceived && !isAdmitted && !isSmallMessage {
		return errTooManyRequests
	}
	in.received, s.portion.received = in.received+bytes, s.portion.received+bytes
	if size > narrowWindow && s.portion.size == 0 {
		s.portion.size, s.portion.place = size, in.waiting.PushBack(s)
		s.conn.admit()
	}
	return nil
}

// awaitAdmission lets a compressed request wait like the largest one, which a few kilobytes can become. Other methods
// than the frequent ones must not wait: requests for a lock would keep out the one that releases it.
func (s *stream) awaitAdmission() {
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if !s.ended {
		s.portion.size, s.portion.place = c.server.config.MaxMessage, c.intake.waiting.PushBack(s)
		c.admit()
	}
	for s.portion.place != nil {
		s.written.Wait()
	}
}

// taken returns the bytes of a message that the method of a stream has read.
func (s *stream) taken(bytes int) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	if !s.ended {
		s.conn.intake.received, s.portion.received = s.conn.intake.received-bytes, s.portion.received-bytes
	}
}

// leave returns the portion of a stream that has ended. The lock is held.
func (s *stream) leave() {
	in, p := &s.conn.intake, s.portion
	s.portion = portion{}
	in.received -= p.received
	switch {
	case p.place != nil:
		in.waiting.Remove(p.place)
	case p.size > 0:
		in.admitted -= p.size
		in.inAll.Add(-int64(p.size))
	default:
		return
	}
	s.conn.admit()
}

// admit gives waiting requests their window while there is room. The lock is held.
func (c *conn) admit() {
	in := &c.intake
	for in.waiting.Len() > 0 {
		s := in.waiting.Front().Value.(*stream)
		size := s.portion.size
		if in.admitted > 0 && (in.admitted+size > maxAdmitted || in.inAll.Load()+int64(size) > maxAdmittedInAll) {
			c.narrowWindows()
			return
		}
		in.waiting.Remove(s.portion.place)
		s.portion.place, in.admitted = nil, in.admitted+size
		in.inAll.Add(int64(size))
		if s.body != nil {
			s.written.Broadcast()
		} else if !s.complete {
			s.left.Add(int64(size))
			c.output.windowUpdate(s.id, uint32(size))
			c.flushLater()
		}
	}
}

// narrowWindows lets a client send less of each request that is not admitted. That costs a large request
// a round trip, so it is not the default. The lock is held.
func (c *conn) narrowWindows() {
	if c.intake.narrow {
		return
	}
	c.intake.narrow = true
	c.output.settings([]http2.Setting{{ID: http2.SettingInitialWindowSize, Val: narrowWindow}})
	for _, s := range c.streams {
		if s.body != nil {
			s.keepWindow()
		}
	}
	c.flushLater()
}

// keepWindow makes up for narrowWindows in a stream with a body, whose reader gives credit in larger steps. The lock is held.
func (s *stream) keepWindow() {
	if c := s.conn; c.intake.narrow && !s.ended && !s.complete {
		c.output.windowUpdate(s.id, requestWindow-narrowWindow)
		c.flushLater()
	}
}
