package peerport

import (
	"bufio"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"muster/kvserver/internal/base/periodic"
	"muster/kvserver/internal/network/tlsbatch"
)

// A frame is the length of its data, the CRC-32 of all data of its direction so far, and the
// data. The dialing member announces frames with framedWord in its opening line, and
// the listening member begins its answer with that word. Only Knock does without them.
const (
	framedWord  = "framed"
	frameHeader = 8
	// maxFrame includes the header, and is the size of a TLS record.
	maxFrame = 16 << 10
	// framesAtOnce is how many full frames one system call reads or writes.
	framesAtOnce = 4
	// pingInterval is how often each side sends an empty frame. It is fixed, because
	// members can have different timeouts.
	pingInterval = 500 * time.Millisecond
)

var (
	errSilent  = errors.New("the other member has stopped sending on this connection")
	errDamaged = errors.New("data was lost or changed between the members")
)

// framedConn is a connection that ends when it loses data or the other side falls silent. The
// protocols above cannot tell that from a slow disk, so their own timeouts are long.
//
// Deadlines are checked once in a pingInterval, and a missed one ends the connection.
type framedConn struct {
	net.Conn
	compressed    bool // the listening member accepts compressed entries
	reads, writes calls
	// silent counts the intervals of waiting for the next frame from 1, and is 0 while nobody
	// waits. Unlike a clock, it stands still while this process is paused.
	silent atomic.Int64

	reading  sync.Mutex
	source   *bufio.Reader
	unread   []byte // of the last frame, in the buffer of source
	received uint32 // checksum

	writing sync.Mutex
	frames  []byte
	sent    uint32 // checksum

	ending sync.Once
	ended  chan struct{}
	cause  error // set before ended is closed
}

// calls are the reads or the writes of the user of a connection.
type calls struct {
	active   atomic.Int32
	deadline atomic.Pointer[time.Time]
}

func (c *calls) overdue() bool {
	if c.active.Load() == 0 {
		return false
	}
	deadline := c.deadline.Load()
	return deadline != nil && !deadline.IsZero() && time.Now().After(*deadline)
}

func newFramedConn(conn net.Conn, silence, interval time.Duration) *framedConn {
	c := &framedConn{Conn: conn, source: bufio.NewReaderSize(conn, framesAtOnce*maxFrame), ended: make(chan struct{})}
	go c.supervise(interval, int64(silence/interval))
	return c
}

func (c *framedConn) supervise(interval time.Duration, maxSilent int64) {
	for range periodic.Every(c.ended, interval) {
		silent := c.silent.Load()
		switch {
		case silent > maxSilent:
			c.end(errSilent)
		case c.reads.overdue() || c.writes.overdue():
			c.end(os.ErrDeadlineExceeded)
		case silent > 0:
			c.silent.CompareAndSwap(silent, silent+1)
		}
		if c.writing.TryLock() {
			go func() {
				defer c.writing.Unlock()
				_ = c.writeLocked(nil) // the reader reports a broken connection, after its last data
			}()
		}
		// A connection is also checked while its user is idle or only writes.
		if c.reading.TryLock() {
			go func() {
				defer c.reading.Unlock()
				_ = c.fillLocked() // the next Read returns it
			}()
		}
	}
}

// end closes the connection. The first cause counts.
func (c *framedConn) end(cause error) {
	c.ending.Do(func() {
		if !errors.Is(cause, io.EOF) && !errors.As(cause, new(*net.OpError)) {
			cause = &net.OpError{Op: "use", Net: c.RemoteAddr().Network(), Addr: c.RemoteAddr(), Err: cause}
		}
		c.cause = cause
		close(c.ended)
		_ = c.Conn.Close()
	})
}

// err returns why the connection has ended, nil while it is open.
func (c *framedConn) err() error {
	select {
	case <-c.ended:
		return c.cause
	default:
		return nil
	}
}

// Close implements net.Conn.
func (c *framedConn) Close() error {
	c.end(net.ErrClosed)
	return nil
}

// Read implements net.Conn. It waits for data even if p is empty.
func (c *framedConn) Read(p []byte) (int, error) {
	c.reads.active.Add(1)
	defer c.reads.active.Add(-1)
	c.reading.Lock()
	defer c.reading.Unlock()
	if err := c.fillLocked(); err != nil {
		return 0, err
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// fillLocked waits until there is unread data.
func (c *framedConn) fillLocked() error {
	defer c.silent.Store(0)
	for len(c.unread) == 0 {
		if err := c.err(); err != nil {
			return err
		}
		c.silent.Store(1)
		if err := c.readFrameLocked(); err != nil {
			c.end(err)
		}
	}
	return nil
}

func (c *framedConn) readFrameLocked() error {
	header, err := c.source.Peek(frameHeader)
	if err != nil {
		return err
	}
	length, checksum := binary.BigEndian.Uint32(header), binary.BigEndian.Uint32(header[4:])
	if length > maxFrame-frameHeader {
		return errDamaged
	}
	frame, err := c.source.Peek(frameHeader + int(length))
	if err != nil {
		return err
	}
	if c.received = crc32.Update(c.received, crc32.IEEETable, frame[frameHeader:]); c.received != checksum {
		return errDamaged
	}
	c.unread = frame[frameHeader:]
	_, err = c.source.Discard(len(frame))
	return err
}

// Write implements net.Conn.
func (c *framedConn) Write(p []byte) (n int, err error) {
	c.writes.active.Add(1)
	defer c.writes.active.Add(-1)
	c.writing.Lock()
	defer c.writing.Unlock()
	for part := range slices.Chunk(p, framesAtOnce*maxFrame) {
		if err := c.writeLocked(part); err != nil {
			if cause := c.err(); cause != nil {
				err = cause
			}
			return n, err
		}
		n += len(part)
	}
	return n, nil
}

// writeLocked sends p in at least one frame.
func (c *framedConn) writeLocked(p []byte) error {
	c.frames = c.frames[:0]
	for len(p) > 0 || len(c.frames) == 0 {
		data := p[:min(len(p), maxFrame-frameHeader)]
		p = p[len(data):]
		c.sent = crc32.Update(c.sent, crc32.IEEETable, data)
		c.frames = binary.BigEndian.AppendUint32(c.frames, uint32(len(data)))
		c.frames = binary.BigEndian.AppendUint32(c.frames, c.sent)
		c.frames = append(c.frames, data...)
	}
	_, err := tlsbatch.Write(c.Conn, c.frames)
	return err
}

// SetDeadline implements net.Conn.
func (c *framedConn) SetDeadline(deadline time.Time) error {
	return errors.Join(c.SetReadDeadline(deadline), c.SetWriteDeadline(deadline))
}

// SetReadDeadline implements net.Conn.
func (c *framedConn) SetReadDeadline(deadline time.Time) error {
	c.reads.deadline.Store(&deadline)
	return nil
}

// SetWriteDeadline implements net.Conn.
func (c *framedConn) SetWriteDeadline(deadline time.Time) error {
	c.writes.deadline.Store(&deadline)
	return nil
}
