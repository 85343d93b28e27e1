// Package tlsbatch sends several TLS records with one system call. crypto/tls makes one for each 16 KiB.
package tlsbatch

import (
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
)

const recordBytes, heldBytes = 16 << 10, 128 << 10

var buffers = sync.Pool{New: func() any { return new([]byte) }}

// socket lies below a tls.Conn, which calls Write from one goroutine at a time.
type socket struct {
	net.Conn
	more atomic.Bool // another record follows at once
	held *[]byte
}

// Socket prepares a connection for Write. Pass the result to tls.Server or tls.Client.
func Socket(conn net.Conn) net.Conn { return &socket{Conn: conn} }

func (s *socket) Write(record []byte) (int, error) {
	more := s.more.Load()
	if s.held == nil {
		if !more {
			return s.Conn.Write(record)
		}
		s.held = buffers.Get().(*[]byte)
	}
	if *s.held = append(*s.held, record...); more && len(*s.held) < heldBytes {
		return len(record), nil
	}
	_, err := s.Conn.Write(*s.held)
	*s.held = (*s.held)[:0]
	buffers.Put(s.held)
	if s.held = nil; err != nil {
		return 0, err
	}
	return len(record), nil
}

// Write is conn.Write for any connection, from one goroutine at a time.
func Write(conn net.Conn, p []byte) (int, error) {
	var below *socket
	if secured, ok := conn.(*tls.Conn); ok {
		below, _ = secured.NetConn().(*socket)
	}
	if below == nil || len(p) <= recordBytes {
		return conn.Write(p)
	}
	// The last record sends the others. A write that blocks is then inside the tls.Conn, whose Close interrupts it.
	below.more.Store(true)
	n, err := conn.Write(p[:(len(p)-1)/recordBytes*recordBytes])
	below.more.Store(false)
	if err != nil {
		return n, err
	}
	last, err := conn.Write(p[n:])
	return n + last, err
}
