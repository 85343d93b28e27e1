package simulation

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"
)

const (
	// networkLatency is the mean time in one direction.
	networkLatency = 400 * time.Microsecond
	// socketBuffer is how many unread bytes block the sender.
	socketBuffer = 1 << 20
	backlog      = 4096
)

func socketError(operation string, err error) error {
	return &net.OpError{Op: operation, Net: "tcp", Err: err}
}

// socket is one end of a TCP connection in memory. net.Pipe has neither a buffer nor a latency.
type socket struct {
	owner   *process
	peer    *socket
	address net.Addr
	latency time.Duration
	delay   *time.Timer // of the reader
	closing chan struct{}

	mu               *sync.Mutex // of both ends
	unread           bytes.Buffer
	arrival          time.Time // of the first unread byte; later ones arrive with it
	closed           bool
	reading, writing waiter
}

// waiter blocks the reads or the writes of a socket.
type waiter struct {
	sync.Cond
	deadline time.Time
}

func (w *waiter) overdue() bool { return !w.deadline.IsZero() && !time.Now().Before(w.deadline) }

// await is Wait that also ends at the deadline.
func (w *waiter) await() {
	if !w.deadline.IsZero() {
		defer time.AfterFunc(time.Until(w.deadline), w.Broadcast).Stop()
	}
	w.Wait()
}

func (w *waiter) setDeadline(deadline time.Time) error {
	w.L.Lock()
	defer w.L.Unlock()
	w.deadline = deadline
	w.Broadcast()
	return nil
}

func newSocket(owner *process, address net.Addr, latency time.Duration, mu *sync.Mutex) *socket {
	s := &socket{owner: owner, address: address, latency: latency, mu: mu, delay: time.NewTimer(0), closing: make(chan struct{})}
	s.reading.L, s.writing.L = mu, mu
	owner.held.Store(s, nil)
	return s
}

func (s *socket) Read(to []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch underWay := time.Until(s.arrival); {
		case s.closed:
			return 0, socketError("read", net.ErrClosed)
		case s.reading.overdue():
			return 0, socketError("read", os.ErrDeadlineExceeded)
		case s.owner.halted(), s.peer.owner.halted() && !s.peer.closed:
			s.reading.await()
		case underWay > 0:
			s.delay.Reset(underWay)
			s.mu.Unlock()
			select {
			case <-s.delay.C:
			case <-s.closing:
			}
			s.mu.Lock()
		case s.unread.Len() > 0:
			s.peer.writing.Broadcast()
			return s.unread.Read(to)
		case s.peer.closed:
			return 0, io.EOF
		default:
			s.reading.await()
		}
	}
}

// Write fails only if Read does too. gRPC spins between the two errors, and the clock would stand still.
func (s *socket) Write(data []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ; ; s.writing.await() {
		switch {
		case s.closed:
			return 0, socketError("write", net.ErrClosed)
		case s.writing.overdue():
			return 0, socketError("write", os.ErrDeadlineExceeded)
		case s.peer.closed, s.owner.killed.Err() != nil:
			return len(data), nil
		case s.peer.unread.Len() >= socketBuffer:
			continue
		case s.peer.unread.Len() == 0 && s.latency > 0:
			s.peer.arrival = time.Now().Add(s.latency/2 + rand.N(s.latency))
		}
		s.peer.reading.Broadcast()
		return s.peer.unread.Write(data)
	}
}

func (s *socket) Close() error {
	s.owner.held.Delete(s)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		close(s.closing)
	}
	s.closed = true
	for _, end := range []*socket{s, s.peer} {
		end.reading.Broadcast()
		end.writing.Broadcast()
	}
	return nil
}

// resume lets both ends read again, each after its own delay.
func (s *socket) resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, end := range []*socket{s, s.peer} {
		end.arrival = time.Now().Add(rand.N(wakeUp))
		end.reading.Broadcast()
	}
}

func (s *socket) LocalAddr() net.Addr  { return s.address }
func (s *socket) RemoteAddr() net.Addr { return s.peer.address }

func (s *socket) SetReadDeadline(deadline time.Time) error  { return s.reading.setDeadline(deadline) }
func (s *socket) SetWriteDeadline(deadline time.Time) error { return s.writing.setDeadline(deadline) }

func (s *socket) SetDeadline(deadline time.Time) error {
	_ = s.SetReadDeadline(deadline) // never fails
	return s.SetWriteDeadline(deadline)
}

type listener struct {
	owner   *process
	address *net.TCPAddr
	waiting chan *socket

	mu     sync.Mutex
	closed bool
}

func newListener(owner *process, address string) (*listener, error) {
	parsed, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	l := &listener{owner: owner, address: net.TCPAddrFromAddrPort(parsed), waiting: make(chan *socket, backlog)}
	owner.held.Store(l, nil)
	return l, nil
}

// connect returns nil for a refusal.
func (l *listener) connect(from *process, latency time.Duration) *socket {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.owner.killed.Err() != nil || len(l.waiting) == backlog {
		return nil
	}
	const firstPort = 1 << 15
	source, both := &net.TCPAddr{IP: l.address.IP, Port: firstPort + rand.N(firstPort)}, &sync.Mutex{}
	both.Lock()
	defer both.Unlock()
	near, far := newSocket(from, source, latency, both), newSocket(l.owner, l.address, latency, both)
	near.peer, far.peer = far, near
	l.waiting <- far
	return near
}

func (l *listener) Accept() (net.Conn, error) {
	if accepted, ok := <-l.waiting; ok {
		return accepted, nil
	}
	return nil, socketError("accept", net.ErrClosed)
}

func (l *listener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		l.closed = true
		close(l.waiting)
	}
	return nil
}

func (l *listener) Addr() net.Addr { return l.address }
