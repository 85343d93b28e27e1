// Package redirect sends the clients of a slow member to their other endpoints.
//
// The member cannot see whether a client has any, and closing its port would leave some clients with
// nothing. It therefore refuses single requests and observes whether they return:
//
//   - A probe costs a client one round trip. A connection whose requests return is left alone.
//   - An error makes etcd's client try its next endpoint, if a request has returned only by chance or
//     cannot be probed. It costs a client with one endpoint 25 ms.
//   - A dismissal keeps a client away from a member that lacks the processor time even for refusals.
package redirect

import (
	"context"
	"hash/maphash"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/report"
	"muster/kvserver/rpcserver"
)

// errTryAnother has the text after which the client repeats even a write (client/v3/retry.go).
var errTryAnother = status.Error(codes.Unavailable, "there is no connection available")

const (
	checkInterval = 200 * time.Millisecond
	// leastTimeout is what a request needs to be refused: the client may pause before it tries again.
	leastTimeout = 100 * time.Millisecond
)

// Member tells whether and how this member is slow; see replica.Replica.
type Member interface {
	Slow() bool
	SlowAlone() bool
	Starved() bool
}

// client is an rpcserver.Client.
type client interface {
	Addr() net.Addr
	Refuse(request context.Context)
	EndWaits(methods ...string)
	RoundTrip() bool
	GoAway()
}

// Redirector is safe for concurrent use.
type Redirector struct {
	member  Member
	logger  *slog.Logger
	stopped chan struct{}
	count   func()
	seed    maphash.Seed

	mu          sync.Mutex
	connections map[client]*connection
	probes      probes
	dismissed   []*dismissal
	streams     map[*stream]struct{}
}

type stream struct {
	from client
	free func() bool
	end  context.CancelCauseFunc
}

// New returns a redirector that calls count for each refusal.
func New(member Member, count func(), logger *slog.Logger) *Redirector {
	r := &Redirector{
		member: member, count: count, logger: logger, seed: maphash.MakeSeed(), stopped: make(chan struct{}),
		connections: map[client]*connection{}, streams: map[*stream]struct{}{},
	}
	r.probes.expire(time.Now())
	return r
}

// goClient returns the connection of etcd's Go client. Other clients, and proxies, may not repeat a request.
func goClient(ctx context.Context) (_ client, ok bool) {
	from, ok := rpcserver.GoClient(ctx)
	return from, ok && len(metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataClientAPIVersionKey)) > 0 &&
		slices.ContainsFunc(metadata.ValueFromIncomingContext(ctx, "user-agent"), func(agent string) bool {
			return strings.Contains(agent, "grpc-go/") && !strings.Contains(agent, report.OneEndpointAgent)
		})
}

// anyMemberAnswers is false for maintenance, which is meant for this member.
func anyMemberAnswers(method string) bool {
	return strings.HasPrefix(method, "/etcdserverpb.KV/") || strings.HasPrefix(method, "/etcdserverpb.Lease/") || method == pb.Auth_Authenticate_FullMethodName
}

// Unary is a grpc.UnaryServerInterceptor. A refused request has had no effect.
func (r *Redirector) Unary(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if r.member.Slow() && anyMemberAnswers(info.FullMethod) {
		if from, ok := goClient(ctx); ok && r.refuses(ctx, from, request) {
			r.count()
			return nil, errTryAnother
		}
	}
	return handle(ctx, request)
}

func (r *Redirector) refuses(ctx context.Context, from client, request any) bool {
	message, _ := request.(proto.Message)
	encoded, err := proto.Marshal(message)
	if err != nil {
		return false
	}
	next := attempt{content: maphash.Bytes(r.seed, encoded), at: time.Now()}
	next.deadline, _ = ctx.Deadline()
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.connectionLocked(from)
	if !r.chooseLocked(c, &next, len(encoded)) || !c.refuse(next) {
		return false
	}
	if next.probed {
		r.probes.add(c, next)
		from.Refuse(ctx)
		if c.leaving = c.probesStayAway() && r.member.Starved(); c.leaving {
			go r.dismiss(from, c)
		}
	}
	return true
}

// chooseLocked counts the arrival of a request, chooses between a probe and an error, and reports whether either is allowed.
func (r *Redirector) chooseLocked(c *connection, next *attempt, size int) bool {
	next.refusals = c.arrive(*next)
	earlier := r.probes.find(next.content)
	fresh := earlier == nil || earlier.settled(next.at) && !c.hasOthers()
	if earlier != nil {
		if !earlier.seen && earlier.on != c && next.refusals == 0 { // two endpoints can lead to this member
			next.refusals = earlier.on.arrive(*next)
		}
		earlier.seen = true
	}
	switch {
	case !next.deadline.IsZero() && next.deadline.Sub(next.at) < leastTimeout:
		return false
	case !r.member.SlowAlone(): // another member may have probed this request
		return true
	case fresh && next.refusals == 0 && size <= largestProbe && !c.leaving && !r.probes.full():
		next.probed = true
		return true
	}
	// A client that sends only equal requests can be judged only by errors.
	return c.hasOthers() || earlier != nil && earlier.on == c && c.returned <= c.gone
}

func (r *Redirector) connectionLocked(from client) *connection {
	if r.connections[from] == nil {
		r.connections[from] = &connection{since: time.Now()}
	}
	return r.connections[from]
}

// Stream returns a context that ends, with the error for the client as its cause, when the client
// should open the stream again. free reports whether that costs the client nothing now. If it is nil,
// the stream ends only once the client is known to have other endpoints. The receiver may be nil.
func (r *Redirector) Stream(ctx context.Context, free func() bool) (_ context.Context, done func()) {
	from, ok := goClient(ctx)
	if r == nil || !ok {
		return ctx, func() {}
	}
	ctx, end := context.WithCancelCause(ctx)
	s := &stream{from, free, end}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.streams[s] = struct{}{}
	if c := r.connections[from]; c != nil {
		c.arrive(attempt{stream: true})
	}
	return ctx, func() {
		end(nil)
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.streams, s)
	}
}

// Run ends streams and forgets old refusals, until ctx ends.
func (r *Redirector) Run(ctx context.Context) {
	defer close(r.stopped)
	for {
		select {
		case <-time.After(checkInterval):
			r.check(time.Now())
		case <-ctx.Done():
			return
		}
	}
}

func (r *Redirector) check(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for from, c := range r.connections {
		if c.expire(now) {
			delete(r.connections, from)
		}
	}
	r.probes.expire(now)
	r.releaseLocked(func(d *dismissal) bool { return now.Sub(d.at) > longestHold || !r.member.SlowAlone() })
	if !r.member.Slow() {
		return
	}
	for from, c := range r.connections {
		// The client repeats these after a timeout. While kube-apiserver waits for a lease, it writes no event.
		if c.hasOthers() {
			from.EndWaits(pb.KV_Range_FullMethodName, pb.Lease_LeaseGrant_FullMethodName)
		}
	}
	for s := range r.streams {
		c := r.connectionLocked(s.from)
		free := s.free
		if free == nil {
			free = c.hasOthers
		}
		if !c.stays() && free() && c.refuse(attempt{stream: true, at: now}) {
			s.end(errTryAnother)
			delete(r.streams, s)
			r.count()
		}
	}
}
