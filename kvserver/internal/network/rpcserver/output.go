package rpcserver

import (
	"encoding/binary"
	"math"
	"runtime"
	"sync"

	"golang.org/x/net/http2"
)

const (
	// writeSize is about how much is written at once, and maxKept the largest buffer that is kept.
	writeSize, maxKept = 64 << 10, 256 << 10
	// maxUnsent is how much may wait for a client that does not read, in bytes, before the server
	// reads nothing more from it. Messages count only as far as the client's window allows them.
	maxUnsent = 1 << 20
	// ownWrites is how often a handler writes for the whole connection. A stream must not pause for as
	// long as the large response of another request takes.
	ownWrites = 4
)

// output has the frames that are to be written. One goroutine at a time writes them, and others add
// theirs meanwhile: many responses need only one system call. The lock of the connection protects
// it.
type output struct {
	encoder fieldEncoder
	buffer  []byte // frames
	spare   []byte // the last buffer that was written
	writing bool
	err     error
	room    sync.Cond // for awaitRoom
	waiting []*stream // have data and a window, in turn
	// responses counts the frames of responses.
	responses uint64
	// highestReset is the highest stream that the server has reset.
	highestReset uint32
}

func (o *output) pending() bool { return o.err == nil && (o.writing || len(o.buffer) > 0) }

// fail ends the output. Whatever is added later is dropped.
func (o *output) fail(err error) {
	if o.err == nil {
		o.err = err
	}
	o.buffer, o.waiting = nil, nil
	o.room.Broadcast()
}

func (o *output) frame(length int, kind http2.FrameType, flags http2.Flags, id uint32) {
	if kind == http2.FrameData || kind == http2.FrameHeaders {
		o.responses++
	}
	o.buffer = append(o.buffer, byte(length>>16), byte(length>>8), byte(length), byte(kind), byte(flags))
	o.buffer = binary.BigEndian.AppendUint32(o.buffer, id)
}

func (o *output) settings(settings []http2.Setting) {
	o.frame(6*len(settings), http2.FrameSettings, 0, 0)
	for _, setting := range settings {
		o.buffer = binary.BigEndian.AppendUint16(o.buffer, uint16(setting.ID))
		o.buffer = binary.BigEndian.AppendUint32(o.buffer, setting.Val)
	}
}

func (o *output) settingsAck() { o.frame(0, http2.FrameSettings, http2.FlagSettingsAck, 0) }

func (o *output) ping(ack bool, data [8]byte) {
	flags := http2.Flags(0)
	if ack {
		flags = http2.FlagPingAck
	}
	o.frame(len(data), http2.FramePing, flags, 0)
	o.buffer = append(o.buffer, data[:]...)
}

func (o *output) windowUpdate(id, added uint32) {
	o.frame(4, http2.FrameWindowUpdate, 0, id)
	o.buffer = binary.BigEndian.AppendUint32(o.buffer, added)
}

func (o *output) reset(id uint32, code http2.ErrCode) {
	o.highestReset = max(o.highestReset, id)
	o.frame(4, http2.FrameRSTStream, 0, id)
	o.buffer = binary.BigEndian.AppendUint32(o.buffer, uint32(code))
}

func (o *output) goAway(last uint32, code http2.ErrCode, reason ...byte) {
	o.frame(8+len(reason), http2.FrameGoAway, 0, 0)
	o.buffer = binary.BigEndian.AppendUint32(o.buffer, last)
	o.buffer = binary.BigEndian.AppendUint32(o.buffer, uint32(code))
	o.buffer = append(o.buffer, reason...)
}

// fields adds a block of header fields, in as many frames as it needs.
func (o *output) fields(id uint32, block []byte, end bool) {
	kind, flags := http2.FrameHeaders, http2.Flags(0)
	if end {
		flags = http2.FlagHeadersEndStream
	}
	for {
		part := block[:min(len(block), frameSize)]
		if block = block[len(part):]; len(block) == 0 {
			flags |= http2.FlagHeadersEndHeaders // the same as that of a continuation
		}
		o.frame(len(part), kind, flags, id)
		o.buffer = append(o.buffer, part...)
		if len(block) == 0 {
			return
		}
		kind, flags = http2.FrameContinuation, 0
	}
}

// awaitRoom waits while the client does not read what it has asked for.
func (c *conn) awaitRoom() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.output.err == nil && len(c.output.buffer) > maxUnsent {
		c.output.room.Wait()
	}
	return c.output.err
}

// flush writes the output, unless another goroutine is writing: that one continues with it. The lock
// is held, but not while the connection is written to.
func (c *conn) flush() {
	o := &c.output
	if o.writing {
		return
	}
	o.writing = true
	c.mu.Unlock()
	runtime.Gosched() // requests that were committed together can add their responses
	c.mu.Lock()
	c.write(ownWrites)
}

// flushNow is flush for an output that fills a write. Waiting for other responses would save no system
// call, and under load it would limit a stream to one write for each turn of the scheduler.
func (c *conn) flushNow() {
	if !c.output.writing {
		c.output.writing = true
		c.write(ownWrites)
	}
}

// write writes until the output is empty. After the given number of writes a new goroutine takes
// over. The lock is held, as in flush.
func (c *conn) write(writes int) {
	o := &c.output
	for ; o.err == nil; writes-- {
		c.fill()
		if len(o.buffer) == 0 {
			break
		}
		if writes == 0 {
			go func() {
				c.mu.Lock()
				defer c.mu.Unlock()
				c.write(math.MaxInt)
			}()
			return
		}
		frames := o.buffer
		o.buffer, o.spare = o.spare[:0], nil
		c.mu.Unlock()
		_, err := c.raw.Write(frames)
		c.mu.Lock()
		if cap(frames) <= maxKept {
			o.spare = frames[:0]
		}
		if err != nil {
			o.fail(err)
		}
		o.room.Broadcast()
	}
	o.writing = false
	o.room.Broadcast()
	c.closeIfDone()
}

// flushLater is flush for the reading goroutine: a client that does not read may not keep it from
// reading.
func (c *conn) flushLater() {
	if c.output.writing || len(c.output.buffer) == 0 && len(c.output.waiting) == 0 {
		return
	}
	go func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.output.waiting) > 0 { // they have waited for a window
			c.flushNow()
		} else {
			c.flush()
		}
	}()
}

// flushSoon is flushLater for frames that can wait for the next response, or for a tick.
func (c *conn) flushSoon() {
	if c.running == 0 {
		c.flushLater()
	}
}

// resume lets a stream with data take part in fill.
func (c *conn) resume(s *stream) {
	if len(s.data) > 0 && s.window > 0 && !s.queued {
		s.queued = true
		c.output.waiting = append(c.output.waiting, s)
	}
}

// fill adds data of the streams in turn, as far as the windows of the client allow it.
func (c *conn) fill() {
	o := &c.output
	for len(o.waiting) > 0 && c.window > 0 && len(o.buffer) < writeSize {
		s := o.waiting[0]
		o.waiting = o.waiting[1:]
		s.queued = false
		size := s.unsent(int(min(s.window, c.window, frameSize)))
		if s.ended || size <= 0 {
			continue
		}
		o.frame(size, http2.FrameData, 0, s.id)
		for left := size; left > 0; {
			n := min(left, len(s.data))
			o.buffer, left = append(o.buffer, s.data[:n]...), left-n
			if s.data = s.data[n:]; len(s.data) == 0 {
				s.nextPart()
			}
		}
		if s.hold != nil {
			s.hold.Sent(size)
		}
		s.window -= int64(size)
		c.window -= int64(size)
		if len(s.data) == 0 {
			c.sent(s)
		}
		c.resume(s)
	}
}

// unsent counts the bytes that wait for the window, up to a limit.
func (s *stream) unsent(limit int) int {
	size := len(s.data)
	for i := 0; i < len(s.rest) && size < limit; i++ {
		size += len(s.rest[i])
	}
	return min(size, limit)
}

// free recycles a part that no other stream can have.
func (s *stream) free(part []byte) {
	if !s.shares {
		recyclePart(part)
	}
}

// nextPart continues with the next part of a large response, if there is one.
func (s *stream) nextPart() {
	s.free(s.part)
	s.part = nil
	if len(s.rest) == 0 {
		return
	}
	s.part, s.rest[0] = s.rest[0], nil
	s.rest = s.rest[1:]
	s.data = s.part
}

// sent continues a response whose data is in the output.
func (c *conn) sent(s *stream) {
	s.data, s.hold = nil, nil // the last byte has released it
	if s.written != nil {
		s.written.Broadcast()
	}
	if s.done {
		c.close(s)
	}
}

// close adds the last fields of a response.
func (c *conn) close(s *stream) {
	o := &c.output
	if s.last != nil {
		o.fields(s.id, s.last(&o.encoder), true)
	} else {
		var scratch [32]byte
		o.fields(s.id, o.encoder.success(scratch[:0]), true)
	}
	if !s.complete {
		o.reset(s.id, http2.ErrCodeNo) // the rest of the request is not needed
	}
	s.remove()
}
