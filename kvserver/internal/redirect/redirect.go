// Package redirect sends the clients of a slow member to their other endpoints.
//
// The member cannot see whether a client has any, and closing its port would leave some clients with
// nothing. It therefore refuses single requests, with an error after which etcd's Go client tries its
// next endpoint, and observes whether they return. A request that returns is served unless others have
// stayed away, and a connection whose requests mostly return is left alone.
package redirect

import (
	"context"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// errTryAnother has the text after which the client repeats even a write (client/v3/retry.go).
var errTryAnother = status.Error(codes.Unavailable, "there is no connection available")

const (
	checkInterval = 200 * time.Millisecond
	// leastTimeout is what a request needs to be refused: the client may pause before it tries again.
	leastTimeout = 100 * time.Millisecond
)

// Redirector is safe for concurrent use.
type Redirector struct {
	slow  func() bool
	count func()
	seed  maphash.Seed

	mu          sync.Mutex
	connections map[string]*connection // by the client's address
	streams     map[*stream]struct{}
}

type stream struct {
	from string
	free func() bool
	end  context.CancelCauseFunc
}

// New returns a redirector that acts while slow returns true, and calls count for each refusal.
func New(slow func() bool, count func()) *Redirector {
	return &Redirector{slow: slow, count: count, seed: maphash.MakeSeed(), connections: map[string]*connection{}, streams: map[*stream]struct{}{}}
}

// goClient returns the address of etcd's Go client. Other clients may not repeat a request.
func goClient(ctx context.Context) (address string, ok bool) {
	from, known := peer.FromContext(ctx)
	isGo := func(agent string) bool { return strings.Contains(agent, "grpc-go/") }
	if !known || from.Addr == nil || len(metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataClientAPIVersionKey)) == 0 ||
		!slices.ContainsFunc(metadata.ValueFromIncomingContext(ctx, "user-agent"), isGo) {
		return "", false
	}
	return from.Addr.String(), true
}

// anyMemberAnswers is false for maintenance, which is meant for this member.
func anyMemberAnswers(method string) bool {
	return strings.HasPrefix(method, "/etcdserverpb.KV/") || strings.HasPrefix(method, "/etcdserverpb.Lease/") || method == pb.Auth_Authenticate_FullMethodName
}

// Unary is a grpc.UnaryServerInterceptor. A refused request has had no effect.
func (r *Redirector) Unary(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if r.slow() && anyMemberAnswers(info.FullMethod) && r.refuses(ctx, request) {
		r.count()
		return nil, errTryAnother
	}
	return handle(ctx, request)
}

func (r *Redirector) refuses(ctx context.Context, request any) bool {
	from, ok := goClient(ctx)
	message, isMessage := request.(proto.Message)
	if !ok || !isMessage {
		return false
	}
	encoded, err := proto.Marshal(message)
	if err != nil {
		return false
	}
	next := attempt{content: maphash.Bytes(r.seed, encoded), at: time.Now()}
	next.deadline, _ = ctx.Deadline()
	hurried := !next.deadline.IsZero() && time.Until(next.deadline) < leastTimeout
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.connectionLocked(from)
	next.refusals = c.arrive(next)
	return !hurried && c.refuse(next)
}

func (r *Redirector) connectionLocked(from string) *connection {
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
	if !r.slow() {
		return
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
