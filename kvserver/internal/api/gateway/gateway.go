// Package gateway serves etcd's gRPC API as JSON over HTTP, under etcd's paths.
package gateway

import (
	"context"
	"fmt"
	"math"
	"net"
	"net/http"
	"sync"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	etcdgw "go.etcd.io/etcd/api/v3/etcdserverpb/gw"
	electiongw "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb/gw"
	lockgw "go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb/gw"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/encoding/protojson"

	"muster/kvserver/internal/base/budget"
)

// pipeBytes is the buffer of the way to the gRPC server, in each direction.
const pipeBytes = 64 * 1024

// Gateway translates between JSON and a gRPC server in the same process. Requests
// through it have no client certificate, so that no client is authenticated by the
// certificate of the gateway. A token in the Authorization header is passed on.
type Gateway struct {
	handler http.Handler
	pipe    *bufconn.Listener
	close   func() error
}

// New returns a gateway to whatever gRPC server is served on Listener, and accepts messages of so many bytes.
// It counts requests in the account of their context.
func New(maxMessage int, responses *budget.Budget) (*Gateway, error) {
	maxJSON := jsonOverhead * int64(maxMessage)
	pipe := bufconn.Listen(pipeBytes)
	conn, err := grpc.NewClient("passthrough:gateway",
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return pipe.DialContext(ctx) }),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
		grpc.WithUnaryInterceptor(receive),
	)
	if err != nil {
		return nil, fmt.Errorf("connect the gRPC gateway: %w", err)
	}
	// The form of the JSON is etcd's: names as in the .proto files, nothing for
	// a zero, unknown fields are passed over.
	marshaler := &runtime.HTTPBodyMarshaler{Marshaler: countedJSON{maxMessage: maxMessage, Marshaler: &runtime.JSONPb{
		MarshalOptions:   protojson.MarshalOptions{UseProtoNames: true},
		UnmarshalOptions: protojson.UnmarshalOptions{DiscardUnknown: true},
	}}}
	mux := runtime.NewServeMux(runtime.WithMarshalerOption(runtime.MIMEWildcard, marshaler),
		runtime.WithErrorHandler(writeError), runtime.WithStreamErrorHandler(streamError))
	for _, register := range []func(context.Context, *runtime.ServeMux, *grpc.ClientConn) error{
		etcdgw.RegisterKVHandler,
		etcdgw.RegisterWatchHandler,
		etcdgw.RegisterLeaseHandler,
		etcdgw.RegisterClusterHandler,
		etcdgw.RegisterMaintenanceHandler,
		etcdgw.RegisterAuthHandler,
		lockgw.RegisterLockHandler,
		electiongw.RegisterElectionHandler,
	} {
		if err := register(context.Background(), mux, conn); err != nil {
			_ = conn.Close()
			return nil, fmt.Errorf("register the gRPC gateway: %w", err)
		}
	}
	g := &Gateway{pipe: pipe, close: sync.OnceValue(conn.Close)}
	g.handler = sockets(counted(mux, responses, maxJSON), maxJSON)
	return g, nil
}

// Listener is where the gRPC server has to be served.
func (g *Gateway) Listener() net.Listener { return g.pipe }

// ServeHTTP implements http.Handler for the paths below /v3/.
func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) { g.handler.ServeHTTP(w, r) }

// Close ends the requests under way. It may be called again.
func (g *Gateway) Close() error { return g.close() }
