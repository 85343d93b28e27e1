package rpcserver

import (
	"context"
	"errors"
	"io"
	"math"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/base/budget"
	"muster/kvserver/internal/base/intake"
)

// serverStream is the grpc.ServerStream of a stream.
type serverStream struct {
	*stream
	inbox   inbox
	started bool // the fields before the first message are sent
}

var _ grpc.ServerStream = (*serverStream)(nil)

// handleStream runs a streaming method and sends its status.
func (s *stream) handleStream() {
	defer s.call.end(context.Canceled)
	stop := context.AfterFunc(s, func() {
		s.conn.mu.Lock()
		s.written.Broadcast()
		s.conn.mu.Unlock()
	})
	defer stop()
	call := &serverStream{stream: s, inbox: inbox{
		Messages: s.conn.server.config.messages(), ctx: s, request: &intake.Request{}, free: uncounted,
		fill: func(p []byte) error { _, err := io.ReadFull(s.body, p); return err },
	}}
	call.inbox.request.Begin(s.conn.sender, s.body)
	err := s.head.stream(call)
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	s.body.finish(context.Canceled) // under the lock, so that a waiting RecvMsg cannot set the status
	if !s.returned() {
		return
	}
	if err == nil {
		call.start()
		s.finish(nil)
	} else {
		s.finish(failure(err, !call.started))
	}
}

// start sends the fields before the first message. The lock is held.
func (s *serverStream) start() {
	if !s.started {
		s.started = true
		var scratch [32]byte
		o := &s.conn.output
		o.fields(s.id, o.encoder.response(scratch[:0]), false)
	}
}

// errNoMetadata is returned for what no method here needs.
var errNoMetadata = status.Error(codes.Unimplemented, "this server sends no metadata")

// SetHeader implements grpc.ServerStream.
func (s *serverStream) SetHeader(metadata.MD) error { return errNoMetadata }

// SendHeader implements grpc.ServerStream.
func (s *serverStream) SendHeader(metadata.MD) error { return errNoMetadata }

// SetTrailer implements grpc.ServerStream.
func (s *serverStream) SetTrailer(metadata.MD) {}

// Context implements grpc.ServerStream.
func (s *serverStream) Context() context.Context { return s }

type streamKey struct{}

// Value implements context.Context.
func (s *serverStream) Value(key any) any {
	if key == (streamKey{}) {
		return s
	}
	return s.stream.Value(key)
}

// SendTogether calls send. The messages that it sends on the stream with this context are written with
// as few system calls as possible, if the stream belongs to this server.
func SendTogether(ctx context.Context, send func() error) error {
	s, ok := ctx.Value(streamKey{}).(*serverStream)
	if !ok {
		return send()
	}
	s.conn.mu.Lock()
	s.together = true
	s.conn.mu.Unlock()
	err := send()
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	s.together = false
	s.conn.flush()
	return err
}

// SendMsg implements grpc.ServerStream. It waits while the client has not taken enough of the
// earlier messages. The message can be an *Encoded, and either can be in a *budget.Response.
func (s *serverStream) SendMsg(m any) error {
	var data message
	var shared []byte
	var hold *budget.Hold
	var err error
	var rest [][]byte
	response, budgeted := m.(*budget.Response)
	if budgeted {
		m, shared, hold = response.Message, response.Shared, response.Hold
	}
	switch encoded, isEncoded := m.(*Encoded); {
	case isEncoded:
		data, rest = encoded.finish()
	case budgeted:
		data, err = encodeBefore(m.(proto.Message), shared)
	default:
		data, err = encode(m.(proto.Message))
	}
	if count := s.conn.server.config.Sent; count != nil && err == nil {
		count(len(data) + len(shared) + sizeOf(rest) - prefixSize)
	}
	c := s.conn
	if hold != nil { // etcd's client resumes its watches after this code
		hold.OnStall(func() { c.reset(s.id, http2.ErrCodeInternal) })
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		err = s.awaitClient()
	}
	if err != nil {
		if hold != nil {
			hold.Release()
		}
		return err
	}
	s.start()
	switch {
	case len(shared) > 0:
		s.sendShared(data, shared)
	case len(rest) > 0:
		s.sendParts(data, rest)
	default:
		s.send(data)
	}
	if hold != nil {
		s.keepUntilSent(hold)
	}
	switch {
	case len(c.output.buffer)+s.unsent(unsentBody) >= unsentBody:
		c.flushNow()
	case !s.together:
		c.flush()
	}
	return nil
}

// keepUntilSent gives the stream the share of its last message. The lock is held.
func (s *stream) keepUntilSent(hold *budget.Hold) {
	if s.hold != nil { // little is left of its message
		s.hold.Release()
	}
	s.hold = hold
	hold.Sending(s.unsent(math.MaxInt))
}

// sendParts is called with the lock held.
func (s *stream) sendParts(first message, rest [][]byte) {
	s.rest = append(append(s.rest, first), rest...)
	if len(s.data) == 0 {
		s.nextPart()
	}
	s.conn.resume(s)
}

// awaitClient is called with the lock held.
func (s *serverStream) awaitClient() error {
	for s.unsent(unsentBody) == unsentBody && !s.ended && s.Err() == nil {
		s.written.Wait()
	}
	switch {
	case s.Err() != nil:
		return status.FromContextError(s.Err()).Err()
	case s.ended || s.done:
		return status.Error(codes.Unavailable, errEnded.Error())
	}
	return nil
}

// RecvMsg implements grpc.ServerStream. It returns io.EOF after the last message. As in grpc-go,
// another error ends the stream with that status, whatever the method returns.
func (s *serverStream) RecvMsg(m any) error {
	err := s.inbox.read(m)
	s.inbox.request.Release()
	if err == nil || errors.Is(err, io.EOF) {
		return err
	}
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	if s.handled && !s.ended && !s.done {
		s.call.end(context.Canceled)
		s.finish(failure(err, !s.started))
	}
	return err
}
