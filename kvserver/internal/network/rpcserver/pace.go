package rpcserver

import (
	"errors"
	"io"
	"sync"

	"golang.org/x/net/http2"
	"google.golang.org/grpc"
)

// Pace is the first stream interceptor of a grpc.Server in Config.Others. As an http.Handler, grpc-go
// buffers all messages of a client, however slowly the method receives them. With Pace the client
// has to wait for the method.
func Pace(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	if body, ok := stream.Context().Value(pacedBodyKey{}).(*pacedBody); ok {
		body.allow()
		stream = pacedStream{stream, body}
	}
	return handle(service, stream)
}

type pacedStream struct {
	grpc.ServerStream
	body *pacedBody
}

// RecvMsg implements grpc.ServerStream.
func (s pacedStream) RecvMsg(m any) error {
	s.body.allow()
	return s.ServerStream.RecvMsg(m)
}

type pacedBodyKey struct{}

// pacedBody is the body of a gRPC request. After the first call of allow it yields one message for
// each call.
type pacedBody struct {
	io.ReadCloser
	maxMessage int
	prefix     message // of the current message, as far as it was read
	left       int     // bytes of the current message after its prefix

	mu             sync.Mutex
	changed        sync.Cond
	allowed, begun int // messages
	closed         bool
}

func newPacedBody(body io.ReadCloser, maxMessage int) *pacedBody {
	b := &pacedBody{ReadCloser: body, maxMessage: maxMessage}
	b.changed.L = &b.mu
	return b
}

func (b *pacedBody) allow() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.allowed++
	b.changed.Signal()
}

// begin waits until the next message may be read. It returns false if the body is closed.
func (b *pacedBody) begin() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.allowed > 0 && b.begun >= b.allowed && !b.closed {
		b.changed.Wait()
	}
	b.begun++
	return !b.closed
}

// Read implements io.Reader.
func (b *pacedBody) Read(p []byte) (int, error) {
	if b.left > 0 {
		n, err := b.read(p[:min(len(p), b.left)])
		b.left -= n
		return n, err
	}
	if len(b.prefix) == 0 && !b.begin() {
		return 0, errCanceled
	}
	n, err := b.read(p[:min(len(p), prefixSize-len(b.prefix))])
	if b.prefix = append(b.prefix, p[:n]...); len(b.prefix) == prefixSize {
		size, _ := b.prefix.size()
		b.prefix, b.left = b.prefix[:0], min(size, b.maxMessage) // grpc-go refuses a larger message
	}
	return n, err
}

// read reports a canceled request in the form that grpc-go does not take for a broken connection.
func (b *pacedBody) read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = errCanceled
	}
	return n, err
}

var errCanceled = http2.StreamError{Code: http2.ErrCodeCancel}

// Close implements io.Closer.
func (b *pacedBody) Close() error {
	b.mu.Lock()
	b.closed = true
	b.changed.Signal()
	b.mu.Unlock()
	return b.ReadCloser.Close()
}
