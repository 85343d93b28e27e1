package rpcserver

import (
	"context"
	"encoding/binary"
	"math"
	"sync"
	"sync/atomic"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/base/budget"
	"muster/kvserver/internal/base/intake"
)

// prefixSize is the size of what comes before each gRPC message: whether it is compressed, and its
// length.
const prefixSize = 5

// stream is one request.
type stream struct {
	call
	conn *conn
	id   uint32
	head *head
	// request counts a message for a Method until its handler has ended.
	request intake.Request

	// Only the reading goroutine writes these.
	received int64
	complete bool // also written under the lock
	asked    bool // for the admission of a large request
	message  message
	body     *body        // unless the request has one message for a Method
	left     atomic.Int64 // of the request's window

	// The lock of the connection protects these.
	ended     bool // nothing more is sent
	handled   bool // by a goroutine
	abandoned bool // counted in conn.abandoned

	hold    *budget.Hold // of a large response
	untaken int64        // counted in conn.untaken

	window   int64                      // what the client accepts
	data     []byte                     // waits for the window
	part     []byte                     // contains data, if that is a part of a large response
	rest     [][]byte                   // the parts that follow data
	shares   bool                       // parts may be budget.Response.Shared
	together bool                       // see SendTogether
	queued   bool                       // in output.waiting
	done     bool                       // no more data follows
	last     func(*fieldEncoder) []byte // the fields after the data; nil is success
	written  *sync.Cond                 // signals that data was sent
}

// message is a gRPC message with its prefix.
type message []byte

// size is the length that the prefix tells, and plain is false if the message is compressed.
func (m message) size() (size int, plain bool) {
	return int(binary.BigEndian.Uint32(m[1:])), m[0] == 0
}

// complete reports whether this is one whole message that is not compressed.
func (m message) complete() bool {
	if len(m) < prefixSize {
		return false
	}
	size, plain := m.size()
	return plain && len(m) == prefixSize+size
}

var buffers = sync.Pool{New: func() any { return new([]byte) }}

func newBuffer() []byte { return (*buffers.Get().(*[]byte))[:0] }

// recycle keeps a buffer for later, unless it is large.
func recycle(buffer []byte) {
	if cap(buffer) <= maxKept {
		buffers.Put(&buffer)
	}
}

// receive takes a part of the request's body. Size includes the padding.
func (s *stream) receive(data []byte, size int) error {
	s.received += int64(len(data))
	if s.left.Add(int64(-size)) < 0 {
		return http2.StreamError{StreamID: s.id, Code: http2.ErrCodeFlowControl}
	}
	if s.body != nil {
		s.body.add(data, size)
		return nil
	}
	if s.message == nil {
		s.message = newBuffer()
	}
	s.message = append(s.message, data...)
	whole := 0
	if len(s.message) >= prefixSize {
		length, plain := s.message.size()
		if err := s.conn.server.config.messages().checkSize(length); err != nil {
			s.refuse(err)
			return nil
		}
		if whole = prefixSize + length; !plain || len(s.message) > whole {
			s.withBody(s.passOn)
			return nil
		}
	}
	if err := s.count(len(data), whole); err != nil {
		s.refuse(err)
	} else if padding := size - len(data); padding > 0 {
		s.credit(padding)
	}
	return nil
}

// credit lets the client send more of the request.
func (s *stream) credit(bytes int) {
	s.left.Add(int64(bytes))
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if !s.ended {
		c.output.windowUpdate(s.id, uint32(bytes))
		c.flushLater()
	}
}

// refuse answers a request that has no handler yet.
func (s *stream) refuse(err error) {
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if !s.ended {
		s.last = failure(err, true)
		c.close(s)
		c.flushLater()
	}
}

// Congested reports whether the client of a unary request leaves many small responses unread. The
// server does not delay requests for that, because only the method knows the size of its response.
func Congested(ctx context.Context) bool {
	s, ok := ctx.(*stream)
	return ok && s.conn.untaken.Load() > maxUntaken
}

// handle runs the method and sends its response.
func (s *stream) handle() {
	c := s.conn
	response, err := s.head.method(s, s.decode)
	s.call.end(context.Canceled)
	var hold *budget.Hold
	if large, ok := response.(*budget.Response); ok {
		response, hold = large.Message, large.Hold
	}
	var data message
	var rest [][]byte
	if err == nil {
		data, rest, err = c.encodeResponse(response)
	}
	if hold != nil && err == nil {
		if len(rest) == 0 { // only parts can be freed one by one
			parted := &Encoded{}
			parted.write(data)
			data, rest = parted.first, parted.rest
		}
		hold.Sending(len(data) + sizeOf(rest))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running--
	s.hold, s.rest = hold, rest
	switch {
	case !s.returned():
		s.discard()
	case err != nil:
		s.fail(err)
	default:
		s.answer(data)
	}
}

// encodeResponse returns the parts of a unary response, and counts its bytes.
func (c *conn) encodeResponse(response any) (first message, rest [][]byte, err error) {
	if encoded, ok := response.(*Encoded); ok {
		first, rest = encoded.finish()
	} else if first, err = encode(response.(proto.Message)); err != nil {
		return nil, nil, err
	}
	size := len(first) - prefixSize + sizeOf(rest)
	if count := c.server.config.Sent; count != nil {
		count(size)
	}
	if size > math.MaxInt32 {
		return nil, nil, status.Errorf(codes.ResourceExhausted, "trying to send message larger than max (%d vs. %d)", size, math.MaxInt32)
	}
	return first, rest, nil
}

func (s *stream) decode(into any) error {
	defer func() { recycle(s.message); s.message = nil }()
	return s.conn.server.config.messages().decode(s, &s.request, s.message[prefixSize:], into)
}

// encode returns a message with its prefix.
func encode(response proto.Message) (message, error) {
	size := proto.Size(response)
	data := binary.BigEndian.AppendUint32(append(newBuffer(), 0), uint32(size))
	data, err := proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(data, response)
	if err != nil {
		return nil, status.Errorf(codes.Internal, "grpc: error while marshaling: %v", err)
	}
	return data, nil
}

// answer sends a successful response. The lock is held.
func (s *stream) answer(data message) {
	c, o := s.conn, &s.conn.output
	var scratch [32]byte
	o.fields(s.id, o.encoder.response(scratch[:0]), false)
	s.done = true
	switch {
	case s.send(data):
		c.close(s)
	case s.hold != nil:
		s.hold.OnStall(func() { c.reset(s.id, http2.ErrCodeEnhanceYourCalm) })
	default:
		s.untaken = int64(len(data) + sizeOf(s.rest))
		c.untaken.Add(s.untaken)
	}
	c.flush()
}

// send adds a message to the output, or returns false if it has to wait for the client. The lock is
// held.
func (s *stream) send(data message) bool {
	c, o := s.conn, &s.conn.output
	size := int64(len(data))
	if len(o.waiting) > 0 || len(s.data) > 0 || len(s.rest) > 0 || size > min(s.window, c.window, frameSize) {
		switch {
		case s.data == nil:
			s.data = data
		case s.part != nil || len(s.rest) > 0:
			s.rest = append(s.rest, data)
		default:
			s.data = append(s.data, data...)
			recycle(data)
		}
		c.resume(s)
		return false
	}
	o.frame(len(data), http2.FrameData, 0, s.id)
	o.buffer = append(o.buffer, data...)
	s.window -= size
	c.window -= size
	recycle(data)
	return true
}

// fail sends an error. The lock is held.
func (s *stream) fail(err error) {
	s.finish(failure(err, true))
}

// finish sends the rest of a response, with the fields after it; nil is success. The lock is held.
func (s *stream) finish(last func(*fieldEncoder) []byte) {
	c := s.conn
	s.done, s.last = true, last
	if len(s.data) == 0 {
		c.close(s)
	}
	c.resume(s)
	c.flush()
}

func failure(err error, alone bool) func(*fieldEncoder) []byte {
	result, ok := status.FromError(err)
	if !ok {
		result = status.FromContextError(err)
	}
	return func(e *fieldEncoder) []byte { return e.failure(result, alone) }
}
