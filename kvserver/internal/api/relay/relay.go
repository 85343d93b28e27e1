// Package relay lets a slow member answer its clients through a healthy one. DESIGN.md has the rules.
//
// Nothing here logs: the log may be on the disk that hangs.
package relay

import (
	"context"
	"math"
	"net"
	"slices"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"

	"muster/kvserver/internal/base/budget"
	"muster/kvserver/internal/base/periodic"
	"muster/kvserver/internal/base/platform"
	"muster/kvserver/internal/replica"
	"muster/kvserver/internal/store/machine"
)

const (
	checkInterval = 100 * time.Millisecond
	// streamWindow is how much of a response arrives before the budget has room for it.
	streamWindow, connectionWindow = 256 << 10, 4 << 20
)

// Member is the member that relays; see replica.Replica.
type Member interface {
	Slow() bool
	Starved() bool
	Healthy() []uint64
	DialRelay(ctx context.Context, member uint64) (net.Conn, error)
	LinearizeUnless(ctx context.Context, interrupt <-chan struct{}) error
	ProposeAsking(ctx context.Context, request *pb.InternalRaftRequest, from <-chan struct{}, ask replica.Ask) (machine.Outcome, error)
}

// Relay chooses the member that answers. Route, Seen and Close also work on a nil Relay, which never relays.
type Relay struct {
	member    Member
	responses *budget.Budget
	count     func()
	ask       replica.Ask // askResult, bound once
	route     atomic.Pointer[Route]
	seen      atomic.Int64
	conns     map[uint64]*grpc.ClientConn // belongs to Run
}

// Route is the way of requests for some time.
type Route struct {
	relay   *Relay
	member  uint64
	conn    *grpc.ClientConn // nil while this member answers
	current context.Context
	replace context.CancelFunc
}

// New returns a relay that calls count for each relayed request. responses may be nil.
func New(member Member, responses *budget.Budget, count func()) *Relay {
	r := &Relay{member: member, responses: responses, count: count, conns: map[uint64]*grpc.ClientConn{}}
	r.ask = r.askResult
	r.route.Store(r.newRoute(0))
	return r
}

func (r *Relay) newRoute(member uint64) *Route {
	route := &Route{relay: r, member: member, conn: r.conns[member]}
	route.current, route.replace = context.WithCancel(context.Background())
	return route
}

var never = &Route{current: context.Background()}

// Route returns the present route.
func (r *Relay) Route() *Route {
	if r == nil {
		return never
	}
	return r.route.Load()
}

// Relays reports whether the route leads to another member.
func (t *Route) Relays() bool { return t.conn != nil }

// Member returns the ID of the member that answers, or 0 for this one.
func (t *Route) Member() uint64 { return t.member }

// Replaced reports whether new requests take another route.
func (t *Route) Replaced() bool { return t.current.Err() != nil }

// While returns a context that also ends when the route is replaced.
func (t *Route) While(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(t.current, cancel)
	return ctx, func() { stop(); cancel() }
}

// Linearize is that of the replica, and times out at once when the member begins to relay.
func (r *Relay) Linearize(ctx context.Context) error {
	return r.member.LinearizeUnless(ctx, r.begins())
}

// begins is closed when the member begins to relay. It is nil if it does so already.
func (r *Relay) begins() <-chan struct{} {
	if route := r.Route(); !route.Relays() {
		return route.current.Done()
	}
	return nil
}

// Seen returns the highest revision that clients have got from another member through this one.
func (r *Relay) Seen() int64 {
	if r == nil {
		return 0
	}
	return r.seen.Load()
}

func raise(value *atomic.Int64, to int64) {
	for before := value.Load(); before < to && !value.CompareAndSwap(before, to); {
		before = value.Load()
	}
}

// Run keeps the route up to date until ctx ends.
func (r *Relay) Run(ctx context.Context, on *platform.Platform) {
	for range periodic.Every(ctx.Done(), on.Interval(checkInterval)) {
		r.take(r.choose())
	}
}

// Close ends the relayed requests. Run must have returned.
func (r *Relay) Close() {
	if r == nil {
		return
	}
	r.take(0)
	for _, conn := range r.conns {
		_ = conn.Close() // fails only the second time
	}
}

func (r *Relay) take(member uint64) {
	if before := r.Route(); before.member != member {
		r.route.Store(r.newRoute(member))
		before.replace()
	}
}

// choose returns the member that is to answer, or 0 for this one.
func (r *Relay) choose() uint64 {
	if !r.member.Slow() {
		return 0
	}
	healthy, present := r.member.Healthy(), r.Route()
	// A member without processor time misses the answers of the others by its own fault.
	if present.Relays() && present.conn.GetState() != connectivity.TransientFailure && (len(healthy) == 0 || slices.Contains(healthy, present.member)) {
		present.conn.Connect()
		return present.member
	}
	var chosen uint64
	for _, member := range slices.Backward(healthy) {
		if r.connected(member) {
			chosen = member
		}
	}
	return chosen
}

// connected begins to connect, and does not wait.
func (r *Relay) connected(member uint64) bool {
	if r.conns[member] == nil {
		conn, err := grpc.NewClient("passthrough:///member",
			grpc.WithTransportCredentials(insecure.NewCredentials()), // the peer port has done TLS
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return r.member.DialRelay(ctx, member) }),
			grpc.WithConnectParams(grpc.ConnectParams{
				Backoff:           backoff.Config{BaseDelay: 250 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 10 * time.Second},
				MinConnectTimeout: 2 * time.Second,
			}),
			grpc.WithIdleTimeout(time.Minute),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
			grpc.WithStaticStreamWindowSize(streamWindow), grpc.WithStaticConnWindowSize(connectionWindow),
			grpc.WithDisableServiceConfig(), grpc.WithDisableRetry(),
		)
		if err != nil {
			return false
		}
		r.conns[member] = conn
	}
	r.conns[member].Connect()
	return r.conns[member].GetState() == connectivity.Ready
}
