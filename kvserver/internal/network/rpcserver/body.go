package rpcserver

import (
	"net/http"
	"sync"

	"muster/kvserver/internal/base/intake"
)

// withBody runs a handler that reads the request's body while it arrives, beginning with what has
// been received.
func (s *stream) withBody(handle func()) {
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	s.body = &body{stream: s}
	s.body.more.L = &s.body.mu
	if len(s.message) > 0 {
		s.body.add(s.message, len(s.message))
		s.message = nil
	}
	s.written = sync.NewCond(&c.mu)
	if s.handled = !s.ended; s.handled {
		go handle()
	}
}

// body is the body of a request, as it arrives.
type body struct {
	stream *stream

	mu     sync.Mutex
	more   sync.Cond
	data   []byte
	err    error // after the data
	unread int   // bytes that were read, and for which the client has no credit yet
}

func (b *body) add(data []byte, size int) {
	b.mu.Lock()
	b.data = append(b.data, data...)
	b.unread += size - len(data) // padding is not read
	b.more.Signal()
	b.mu.Unlock()
}

func (b *body) finish(err error) {
	b.mu.Lock()
	if b.err == nil {
		b.err = err
	}
	b.more.Broadcast()
	b.mu.Unlock()
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	b.mu.Lock()
	for len(b.data) == 0 && b.err == nil {
		b.more.Wait()
	}
	if len(b.data) == 0 {
		defer b.mu.Unlock()
		return 0, b.err
	}
	n := copy(p, b.data)
	if b.data = b.data[n:]; len(b.data) == 0 {
		b.data = nil
	}
	b.unread += n
	credit := 0
	if b.unread >= intake.Window/4 && b.err == nil {
		credit, b.unread = b.unread, 0
	}
	b.mu.Unlock()
	if credit > 0 {
		b.stream.credit(credit)
	}
	return n, nil
}

// Abort implements intake.Source.
func (b *body) Abort() { b.finish(intake.ErrBusy) }

// Close implements io.Closer.
func (b *body) Close() error {
	b.finish(http.ErrBodyReadAfterClose)
	return nil
}
