package rpcserver

import (
	"context"
	"errors"
	"io"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/kvserver/internal/base/intake"
)

// transportStream is the stream below a call of grpc-go. grpc-go gives the client the window for a whole message as soon
// as it has read its prefix, and has no hook in between. So the messages are read from here. These methods are not part
// of grpc.ServerTransportStream; if a new version lacks one, every test with a call fails.
type transportStream interface {
	// ReadMessageHeader fills a buffer of any size.
	ReadMessageHeader([]byte) error
	RecvCompress() string
	WriteStatus(*status.Status) error
}

// requestKey is the key of the request that this server has begun to count before it passed the call to grpc-go.
type requestKey struct{}

// countedCall reads the messages of a call of grpc-go.
type countedCall struct {
	inbox
	transport transportStream
	own       intake.Request
}

func (m Messages) begin(ctx context.Context) (*countedCall, error) {
	transport, ok := grpc.ServerTransportStreamFromContext(ctx).(transportStream)
	if !ok {
		return nil, status.Error(codes.Internal, "musterd: cannot read messages with this version of grpc-go")
	}
	c := &countedCall{transport: transport}
	c.own.Begin(intake.SenderOf(ctx), c)
	c.inbox = inbox{Messages: m, ctx: ctx, request: &c.own, fill: transport.ReadMessageHeader, encoding: transport.RecvCompress()}
	if begun, ok := ctx.Value(requestKey{}).(*intake.Request); ok {
		c.request = begun
	}
	return c, nil
}

// Abort implements intake.Source.
func (c *countedCall) Abort() { c.fail(intake.ErrBusy) }

// fail ends the call with an error, whatever the method returns.
func (c *countedCall) fail(err error) {
	_ = c.transport.WriteStatus(status.Convert(err)) // the call may have ended
}

// readOnly reads the message of a call that must have exactly one.
func (c *countedCall) readOnly(into any) error {
	switch err := c.read(into); {
	case errors.Is(err, io.EOF):
		return status.Error(codes.Internal, "cardinality violation: received no request message from non-client-streaming RPC")
	case err != nil:
		return err
	}
	switch err := c.read(into); {
	case err == nil:
		return status.Error(codes.Internal, "cardinality violation: received multiple request messages for non-client-streaming RPC")
	case !errors.Is(err, io.EOF):
		return err
	}
	c.request.Arrived()
	return nil
}

// Counted returns a registrar whose unary methods count their requests in the account of their context. The streams of
// the server need CountStream.
func (m Messages) Counted(server grpc.ServiceRegistrar) grpc.ServiceRegistrar {
	return countedRegistrar{server, m}
}

type countedRegistrar struct {
	server   grpc.ServiceRegistrar
	messages Messages
}

// RegisterService implements grpc.ServiceRegistrar.
func (r countedRegistrar) RegisterService(description *grpc.ServiceDesc, service any) {
	counted := *description
	counted.Methods = slices.Clone(description.Methods)
	for i, method := range description.Methods {
		counted.Methods[i].Handler = func(service any, ctx context.Context, _ func(any) error, next grpc.UnaryServerInterceptor) (any, error) {
			call, err := r.messages.begin(ctx)
			if err != nil {
				return nil, err
			}
			defer call.request.Release()
			return method.Handler(service, ctx, call.readOnly, next)
		}
	}
	r.server.RegisterService(&counted, service)
}

// CountStream is the first stream interceptor of a grpc.Server. A message counts until it is decoded.
func (m Messages) CountStream(service any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	call, err := m.begin(stream.Context())
	if err != nil {
		return err
	}
	counted := countedStream{stream, call, call.readOnly}
	if info.IsClientStream {
		counted.read, call.free = call.read, uncounted
	}
	return handle(service, counted)
}

type countedStream struct {
	grpc.ServerStream
	call *countedCall
	read func(into any) error
}

// RecvMsg implements grpc.ServerStream.
func (s countedStream) RecvMsg(into any) error {
	defer s.call.request.Release()
	err := s.read(into)
	if err != nil && !errors.Is(err, io.EOF) {
		s.call.fail(err)
	}
	return err
}
