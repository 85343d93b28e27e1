package etcdapi

import (
	"context"

	"google.golang.org/grpc/stats"

	"muster/kvserver/internal/base/intake"
)

// connections lets a request of grpc-go see the end of its connection. The context of the request
// ends before its response is sent.
type connections struct {
	// intake counts the requests; nil for those that the relaying member has counted.
	intake *intake.Account
}

type connectionKey struct{}

type connection struct {
	context.Context
	end context.CancelFunc
}

// connectionOf is not ok for a request that rpcserver serves itself.
func connectionOf(ctx context.Context) (connection, bool) {
	c, ok := ctx.Value(connectionKey{}).(connection)
	return c, ok
}

// TagConn implements stats.Handler.
func (c connections) TagConn(ctx context.Context, conn *stats.ConnTagInfo) context.Context {
	// The gateway has counted its requests as JSON. If they waited again, they would wait for themselves.
	if isGateway := conn.RemoteAddr != nil && conn.RemoteAddr.Network() == "bufconn"; !isGateway {
		ctx = c.intake.Connect(ctx)
	}
	open, end := context.WithCancel(context.Background())
	return context.WithValue(ctx, connectionKey{}, connection{open, end})
}

// HandleConn implements stats.Handler.
func (connections) HandleConn(ctx context.Context, event stats.ConnStats) {
	_, ended := event.(*stats.ConnEnd)
	if c, ok := connectionOf(ctx); ok && ended {
		c.end()
	}
}

// TagRPC implements stats.Handler.
func (connections) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }

// HandleRPC implements stats.Handler.
func (connections) HandleRPC(context.Context, stats.RPCStats) {}
