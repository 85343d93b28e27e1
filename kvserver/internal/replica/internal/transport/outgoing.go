package transport

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

// outgoing holds the connections that this member's raft has opened to others, so
// that all of them can be closed at once: raft waits for its requests when it stops,
// and a member that accepts a connection may never answer.
type outgoing struct {
	mu    sync.Mutex
	open  map[*outgoingConn]struct{}
	ended chan struct{} // closed while no connection can be opened
	off   bool
}

func newOutgoing() *outgoing {
	return &outgoing{open: map[*outgoingConn]struct{}{}, ended: make(chan struct{})}
}

// CloseAll closes all connections and refuses new ones until Reopen.
func (o *outgoing) CloseAll() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.off {
		return
	}
	o.off = true
	close(o.ended)
	for each := range o.open {
		_ = each.Conn.Close()
	}
}

func (o *outgoing) isOff() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.off
}

// Reopen allows new connections again.
func (o *outgoing) Reopen() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.off {
		o.off, o.ended = false, make(chan struct{})
	}
}

// dial opens a connection with connect, whose context ends with CloseAll.
func (o *outgoing) dial(ctx context.Context, connect func(context.Context) (net.Conn, error)) (net.Conn, error) {
	o.mu.Lock()
	ended := o.ended
	o.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-ended:
			cancel()
		case <-ctx.Done():
		}
	}()
	conn, err := connect(ctx)
	if err != nil {
		return nil, err
	}
	made := &outgoingConn{Conn: conn, all: o}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.off {
		_ = conn.Close()
		return nil, net.ErrClosed
	}
	o.open[made] = struct{}{}
	return made, nil
}

type outgoingConn struct {
	net.Conn
	all *outgoing

	mu sync.Mutex
	// readUntil and writeUntil are the deadlines, zero for none.
	readUntil, writeUntil time.Time
}

const (
	// requestTimeout bounds a request of raft to another member, or as long as it is
	// on its way each part of it.
	requestTimeout = 10 * time.Second
	writePart      = 64 << 10
)

// Write implements net.Conn. Deadlines move with what has been sent: raft gives a
// message of many megabytes as much time as an empty one.
func (c *outgoingConn) Write(p []byte) (n int, err error) {
	for {
		part := p[n:min(n+writePart, len(p))]
		if err := c.extend(time.Now().Add(requestTimeout)); err != nil {
			return n, err
		}
		sent, err := c.Conn.Write(part)
		n += sent
		if err != nil || n == len(p) {
			return n, err
		}
	}
}

// extend moves the deadlines that are earlier.
func (c *outgoingConn) extend(until time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var errs [2]error
	if !c.readUntil.IsZero() && c.readUntil.Before(until) {
		c.readUntil = until
		errs[0] = c.Conn.SetReadDeadline(until)
	}
	if !c.writeUntil.IsZero() && c.writeUntil.Before(until) {
		c.writeUntil = until
		errs[1] = c.Conn.SetWriteDeadline(until)
	}
	return errors.Join(errs[:]...)
}

// SetDeadline implements net.Conn.
func (c *outgoingConn) SetDeadline(until time.Time) error {
	return errors.Join(c.SetReadDeadline(until), c.SetWriteDeadline(until))
}

// SetReadDeadline implements net.Conn.
func (c *outgoingConn) SetReadDeadline(until time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readUntil = until
	return c.Conn.SetReadDeadline(until)
}

// SetWriteDeadline implements net.Conn.
func (c *outgoingConn) SetWriteDeadline(until time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writeUntil = until
	return c.Conn.SetWriteDeadline(until)
}

// Close implements net.Conn.
func (c *outgoingConn) Close() error {
	c.all.mu.Lock()
	delete(c.all.open, c)
	c.all.mu.Unlock()
	return c.Conn.Close()
}
