// Package etcdapi serves etcd's gRPC API, version 3. It checks requests and passes
// them to the replica, reads state from the store, and returns errors with etcd's
// texts and codes. There is one file per service.
package etcdapi

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	_ "google.golang.org/grpc/encoding/gzip" // some clients compress, and etcd understands them
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/api/growthlimit"
	"muster/kvserver/internal/api/relay"
	"muster/kvserver/internal/api/slowperiod"
	"muster/kvserver/internal/base/budget"
	"muster/kvserver/internal/base/intake"
	"muster/kvserver/internal/base/periodic"
	"muster/kvserver/internal/metrics"
	"muster/kvserver/internal/network/rpcserver"
	"muster/kvserver/internal/replica"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/internal/store/machine/auth"
	"muster/kvserver/internal/store/mvcc"
	"muster/kvserver/internal/store/watch"
)

// Replica replicates requests and makes reads linearizable.
type Replica interface {
	Propose(ctx context.Context, request *pb.InternalRaftRequest) (replica.Outcome, error)
	Reconfigure(ctx context.Context, change replica.Change) (replica.Changed, error)
	MoveLeader(ctx context.Context, to uint64) error
	Linearize(ctx context.Context) error
	Ready() <-chan struct{}
	Status() replica.Status
	Member() uint64
	Cluster() uint64
	// NextID returns a number that no member has returned before.
	NextID() uint64
}

// Store is the replicated state, read as this member has it.
type Store interface {
	Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error)
	EncodedRange(ctx context.Context, r *pb.RangeRequest, keys mvcc.Fields) (*pb.RangeResponse, error)
	Chunk(ctx context.Context, r *pb.RangeRequest, maxBytes int) (mvcc.Chunk, error)
	ReadTxn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error)
	Members() []machine.Member
	Membership() machine.Membership
	Alarms() []*pb.AlarmMember
	Leases() machine.Leases
	Auth() *auth.State
	Revision() int64
	Space() machine.Space
	History() machine.History
	Image() (*machine.Image, error)
}

// Limits bound one request; each is etcd's flag of the same name.
type Limits struct {
	// MaxRequestBytes bounds an encoded write.
	MaxRequestBytes int
	// MaxTxnOps bounds the operations of one branch of a transaction, nested
	// ones included.
	MaxTxnOps int
	// MaxConcurrentStreams bounds the requests under way on one connection.
	MaxConcurrentStreams uint32
	// KeepAliveMinTime is how often a client may ping; it is pinged itself every
	// KeepAliveInterval, and has to answer within KeepAliveTimeout. 0 is not at
	// all.
	KeepAliveMinTime                    time.Duration
	KeepAliveInterval, KeepAliveTimeout time.Duration
	// QuotaBytes is what the store may have in use before puts, leases and
	// transactions with puts are refused; negative for no bound.
	QuotaBytes int64
	// MinLeaseTTL is what a shorter lease is raised to, in seconds.
	MinLeaseTTL int64
	// ElectionTimeout is that of raft. A stream that requires a leader is closed
	// after three of them without one.
	ElectionTimeout time.Duration
	// WatchProgressNotifyInterval is the approximate interval between progress
	// notifications of an idle watch.
	WatchProgressNotifyInterval time.Duration
	// RequestTimeout is how long a request may take before the client is told
	// that it timed out.
	RequestTimeout time.Duration
}

// MessageOverhead is what a message may be longer than the request it carries.
const MessageOverhead = 512 * 1024

// api is what every service needs.
type api struct {
	replica Replica
	store   Store
	limits  Limits
	access  Access
	logger  *slog.Logger

	largeWrites *largeWrites
	compactor   NoSpaceProposer    // may be nil
	growth      *growthlimit.Guard // may be nil
	relay       *relay.Relay       // may be nil
	load        *periodic.Load     // may be nil
	forMembers  bool               // see newMemberServer
}

// Config is what the services serve. All fields before Responses are required.
type Config struct {
	Replica Replica
	Store   Store
	Leases  LeaseKeeper
	Watches *watch.Registry
	Limits  Limits
	Access  Access
	// Credentials return the result of the TLS handshake, which the listener has
	// already done.
	Credentials credentials.TransportCredentials
	// Metrics is what is counted.
	Metrics *metrics.RPC
	// Logger receives failed logins, and at level debug requests that take longer than SlowRequest.
	Logger      *slog.Logger
	SlowRequest time.Duration
	// Responses bounds the memory of large responses; nil is no bound.
	Responses *budget.Budget
	// Intake bounds the memory of requests; nil is no bound.
	Intake *intake.Account
	// Compactor replicates the write of kube-apiserver's compactor, which is then exempt from the quota.
	Compactor NoSpaceProposer
	// Renewals replaces Replica.Linearize before the permission to renew a lease is checked.
	Renewals Confirmer
	// Growth refuses the writes of a resource that is about to fill the quota.
	Growth *growthlimit.Guard
	// SlowPeriods receives the slow requests.
	SlowPeriods *slowperiod.Recorder
	// Redirector passes requests to another member while this one is slow.
	Redirector *relay.Relay
	// Chunks replaces Store.Chunk where the keys can be sent as they are stored.
	Chunks chunkEncoder
	// Load decides when background work pauses.
	Load *periodic.Load
	// Members serves the requests that other members pass on. No client may reach that server.
	Members interface{ Serve(*grpc.Server) }
}

// requestWindow is how many bytes of requests a client may send before they are
// read. By default gRPC measures the best size with a ping and its response for
// every small request.
const requestWindow = 1 << 20

// Frequent has the methods that clients call most, for a server that handles them
// with less processor time.
type Frequent struct {
	Methods rpcserver.Methods
	Streams rpcserver.Streams
	Prepare func(context.Context) context.Context
}

// NewServer returns a gRPC server with every service registered. Clients that
// wait for a lock or an election wait no longer than until ctx ends, which is
// when the member stops.
func NewServer(ctx context.Context, c Config) (server *grpc.Server, frequent Frequent) {
	a, limits := &api{replica: c.Replica, store: c.Store, limits: c.Limits, access: c.Access, logger: c.Logger, load: c.Load}, c.Limits
	a.largeWrites, a.compactor, a.growth, a.relay = newLargeWrites(), c.Compactor, c.Growth, c.Redirector
	messages := rpcserver.Messages{MaxMessage: limits.MaxRequestBytes + MessageOverhead, Received: c.Metrics.Received}
	options := append(c.Metrics.Options(), grpc.StreamInterceptor(messages.CountStream),
		grpc.ForceServerCodecV2(budgetCodec{c.Metrics.Codec(), c.Metrics.Sent}))
	if limits.KeepAliveMinTime > 0 {
		options = append(options, grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: limits.KeepAliveMinTime}))
	}
	if limits.KeepAliveInterval > 0 && limits.KeepAliveTimeout > 0 {
		options = append(options, grpc.KeepaliveParams(keepalive.ServerParameters{Time: limits.KeepAliveInterval, Timeout: limits.KeepAliveTimeout}))
	}
	learner := learnerRule{isLearner: func() bool { return c.Store.Membership().IsLearner(c.Replica.Member()) }}
	leaders := newLeaderRule(a.hasLeader, limits, c.Replica.Ready())
	unary := []grpc.UnaryServerInterceptor{learner.unary, a.slowRequests(c).watch, leaders.unary, a.guardUnary}
	if c.Redirector != nil {
		unary = slices.Insert(unary, 1, a.relayUnary)
		leaders.lostAt = func() time.Time { return c.Replica.Status().LeaderSince }
	}
	if c.Responses != nil {
		unary = append(unary, budgetResponses(c.Responses))
	}
	streams := []grpc.StreamServerInterceptor{learner.stream, leaders.stream, a.guardStream}
	server = grpc.NewServer(append(options,
		grpc.Creds(c.Credentials),
		grpc.StatsHandler(connections{c.Intake}),
		grpc.MaxConcurrentStreams(limits.MaxConcurrentStreams),
		grpc.StaticStreamWindowSize(intake.Window), grpc.StaticConnWindowSize(requestWindow),
		grpc.MaxHeaderListSize(http.DefaultMaxHeaderBytes),
		grpc.ChainUnaryInterceptor(unary...),
		grpc.ChainStreamInterceptor(streams...),
	)...)
	counted := messages.Counted(server)
	kv, leases, watches := a.registerData(ctx, counted, c)
	pb.RegisterClusterServer(counted, &clusterService{api: a})
	pb.RegisterMaintenanceServer(counted, &maintenanceService{api: a})
	healthpb.RegisterHealthServer(counted, newHealth(ctx, c.Replica.Ready()))
	c.Metrics.Know(server)
	if c.Members != nil {
		c.Members.Serve(newMemberServer(ctx, *a, c, learner, leaders))
	}
	frequent = Frequent{rpcserver.Methods{}, rpcserver.Streams{}, func(ctx context.Context) context.Context {
		return context.WithValue(c.Metrics.Prepare(ctx), leaderRequired{}, requiresLeader(ctx))
	}}
	unary = append(c.Metrics.Unary(), unary...)
	frequent.Methods.Add(&pb.KV_ServiceDesc, kv, unary, "Put", "DeleteRange", "Txn")
	frequent.Methods.Add(&pb.Lease_ServiceDesc, leases, unary, "LeaseGrant")
	rpcserver.Handle(frequent.Methods, pb.KV_Range_FullMethodName, unary, kv.encodedRange)
	streams = append(c.Metrics.Streams(), streams...)
	frequent.Streams.Add(&pb.KV_ServiceDesc, &kvService{api: a, chunks: c.Chunks, responses: c.Responses}, streams, "RangeStream")
	frequent.Streams.Add(&pb.Watch_ServiceDesc, watches, streams, "Watch")
	frequent.Streams.Add(&pb.Lease_ServiceDesc, leases, streams, "LeaseKeepAlive")
	return server, frequent
}

// newHealth reports the server as serving once the member is ready. etcd does not
// answer before.
func newHealth(ctx context.Context, ready <-chan struct{}) *health.Server {
	server := health.NewServer()
	server.SetServingStatus("", healthpb.HealthCheckResponse_NOT_SERVING)
	go func() {
		select {
		case <-ready:
			server.SetServingStatus("", healthpb.HealthCheckResponse_SERVING)
		case <-ctx.Done():
		}
	}()
	return server
}

// header is the header of a response that does not depend on a revision.
func (a *api) header() *pb.ResponseHeader {
	return a.stamp(&pb.ResponseHeader{})
}

// headerNow is the header of a response about the current state.
func (a *api) headerNow() *pb.ResponseHeader {
	return a.stamp(&pb.ResponseHeader{Revision: a.store.Revision()})
}

// stamp completes a header that carries a revision already.
func (a *api) stamp(header *pb.ResponseHeader) *pb.ResponseHeader {
	header.ClusterId = a.replica.Cluster()
	header.MemberId = a.replica.Member()
	header.RaftTerm = a.replica.Status().Term
	return header
}

// limit is context.WithTimeout, without its costs if the context has its own way.
func limit(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if read, ok := ctx.(*meteredRead); ok {
		ctx = read.Context // a wait collects no keys
	}
	if limited, ok := ctx.(rpcserver.Limited); ok {
		limited.Limit(timeout)
		return ctx, limited.Unlimit
	}
	return context.WithTimeout(ctx, timeout)
}

// awaitRead waits until the store can be read. A serializable read requires that the
// member has caught up once since it started: before that, the store may be older
// than what this member has already returned to clients.
func (a *api) awaitRead(ctx context.Context, serializable bool) error {
	ctx, cancel := limit(ctx, a.limits.RequestTimeout)
	defer cancel()
	if !serializable || a.isBehindClient(ctx) {
		return a.replica.Linearize(ctx)
	}
	return a.awaitReady(ctx)
}

// awaitOwnStore is awaitRead for an answer about this member, which may be older than the relayed ones.
func (a *api) awaitOwnStore(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, a.limits.RequestTimeout)
	defer cancel()
	return a.awaitReady(ctx)
}

func (a *api) awaitReady(ctx context.Context) error {
	select {
	case <-a.replica.Ready():
		return nil
	case <-ctx.Done():
		return replica.ErrTimeout
	}
}

// idSize is what the ID that the replica adds to a request takes at most.
const idSize = 1 + binary.MaxVarintLen64

// propose replicates a request and returns its response. The header says who
// asks, except for somebody who is about to say so.
func (a *api) propose(ctx context.Context, request *pb.InternalRaftRequest) (any, error) {
	ctx, cancel := limit(ctx, a.limits.RequestTimeout)
	defer cancel()
	if request.GetAuthenticate() == nil {
		who, err := a.identity(ctx)
		if err != nil {
			return nil, err
		}
		request.Header = &pb.RequestHeader{Username: who.User, AuthRevision: who.Revision}
	}
	// As in etcd what counts is what goes into the log.
	size := proto.Size(request) + idSize
	if size > a.limits.MaxRequestBytes {
		return nil, rpctypes.ErrGRPCRequestTooLarge
	}
	if size >= largeWrite {
		if err := a.largeWrites.enter(ctx, int64(size)); err != nil {
			return nil, err
		}
		defer a.largeWrites.leave(int64(size))
	}
	propose := a.replica.Propose
	if a.exemptFromQuota(request.GetTxn()) {
		propose = a.compactor.ProposeDespiteNoSpace
	} else if a.relay != nil {
		propose = a.relay.Propose
	}
	outcome, err := propose(ctx, request)
	if err == nil {
		err = outcome.Err
	}
	if err != nil {
		return nil, err
	}
	return outcome.Response, nil
}

// timedOut is err, or etcd's timeout when ctx is what ended the request.
func timedOut(ctx context.Context, err error) error {
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return replica.ErrTimeout
	}
	return err
}
