package quicksocket

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

// mostBytes bounds one call, for which a garbage collection may have to wait.
const mostBytes = 256 << 10

// Of returns a connection that behaves like conn, or conn itself if it is no TCP connection.
func Of(conn net.Conn) net.Conn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return conn
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return conn
	}
	s := &socket{TCPConn: tcp, raw: raw}
	s.in.attempt, s.out.attempt = s.in.read, s.out.write
	return s
}

type socket struct {
	*net.TCPConn
	raw     syscall.RawConn
	in, out transfer
}

// transfer is the state of a call in one direction. A closure would be allocated for each call.
type transfer struct {
	mu      sync.Mutex
	attempt func(fd uintptr) (done bool)
	buffer  []byte
	moved   int
	failure syscall.Errno
}

func (t *transfer) call(number, fd uintptr) (n int) {
	rest := t.buffer[t.moved:]
	size := uintptr(min(len(rest), mostBytes))
	for {
		result, _, errno := syscall.RawSyscall(number, fd, uintptr(unsafe.Pointer(&rest[0])), size) //nolint:gosec // rest stays alive
		if t.failure = errno; errno == 0 {
			t.moved += int(result)
			return int(result)
		}
		if errno != syscall.EINTR {
			return 0
		}
	}
}

func (t *transfer) read(fd uintptr) bool {
	t.call(syscall.SYS_READ, fd)
	return t.failure != syscall.EAGAIN
}

func (t *transfer) write(fd uintptr) bool {
	for t.moved < len(t.buffer) && t.call(syscall.SYS_WRITE, fd) > 0 {
	}
	return t.failure != syscall.EAGAIN
}

// run returns the errors of package net.
func (s *socket) run(op string, t *transfer, await func(syscall.RawConn, func(uintptr) bool) error, p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buffer, t.moved, t.failure = p, 0, 0
	err := await(s.raw, t.attempt)
	t.buffer = nil
	switch {
	case err != nil:
		err = errors.Unwrap(err)
	case t.failure != 0:
		err = os.NewSyscallError(op, t.failure)
	default:
		return t.moved, nil
	}
	return t.moved, &net.OpError{Op: op, Net: "tcp", Source: s.LocalAddr(), Addr: s.RemoteAddr(), Err: err}
}

// Read implements net.Conn.
func (s *socket) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return s.TCPConn.Read(p)
	}
	n, err := s.run("read", &s.in, syscall.RawConn.Read, p)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

// Write implements net.Conn.
func (s *socket) Write(p []byte) (int, error) {
	n, err := s.run("write", &s.out, syscall.RawConn.Write, p)
	if n < len(p) && err == nil {
		return n, io.ErrShortWrite
	}
	return n, err
}
