package etcdapi

import (
	"context"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// patience is after how many election timeouts without a leader a stream that
// requires one is closed; the same as in etcd. Reconnecting costs more than waiting.
const patience = 3

func (a *api) hasLeader() bool { return a.replica.Status().Leader != 0 }

// leaderRule refuses requests with the hasleader metadata while this member knows no
// leader, and closes streams after a time without one. On a member that has just
// started, such requests wait: etcd serves no client before it has joined, and a
// cluster that is starting has no leader yet.
type leaderRule struct {
	hasLeader func() bool
	interval  time.Duration // the election timeout
	joined    <-chan struct{}
	joining   time.Duration // how long a request waits for that
	// lostAt, unless nil, returns when the leader was lost. See outlastElection.
	lostAt func() time.Time

	mu      sync.Mutex
	streams map[*context.CancelCauseFunc]struct{}
	looking bool // while there are streams
}

func newLeaderRule(hasLeader func() bool, limits Limits, joined <-chan struct{}) *leaderRule {
	return &leaderRule{hasLeader: hasLeader, interval: limits.ElectionTimeout, joined: joined, joining: limits.RequestTimeout, streams: map[*context.CancelCauseFunc]struct{}{}}
}

// admit returns ErrGRPCNoLeader when there is none.
func (l *leaderRule) admit(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, l.joining)
	defer cancel()
	select {
	case <-l.joined:
	case <-waiting.Done():
	}
	if !l.hasLeader() {
		return rpctypes.ErrGRPCNoLeader
	}
	return nil
}

// unary is a grpc.UnaryServerInterceptor.
func (l *leaderRule) unary(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if requiresLeader(ctx) {
		if err := l.admit(ctx); err != nil {
			return nil, err
		}
	}
	return handle(ctx, request)
}

// leaderRequired is the key of what requiresLeader has found for a context.
type leaderRequired struct{}

func requiresLeader(ctx context.Context) bool {
	if known, ok := ctx.Value(leaderRequired{}).(bool); ok {
		return known
	}
	want := metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataRequireLeaderKey)
	return len(want) > 0 && want[0] == rpctypes.MetadataHasLeader
}

// stream is a grpc.StreamServerInterceptor. A stream that is ended finds the
// error as the cause of its context's end.
func (l *leaderRule) stream(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
	if !requiresLeader(stream.Context()) {
		return handle(server, stream)
	}
	l.outlastElection(stream.Context())
	if err := l.admit(stream.Context()); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	l.add(&cancel)
	defer l.remove(&cancel)
	return handle(server, streamWithContext{stream, ctx})
}

// outlastElection gives a new stream the patience of an open one. A slow leader causes an election by its
// handover, and a client gives a watch up for good if its stream finds no leader.
func (l *leaderRule) outlastElection(ctx context.Context) {
	for l.lostAt != nil && !l.hasLeader() && time.Since(l.lostAt()) < patience*l.interval {
		select {
		case <-time.After(l.interval / 50):
		case <-ctx.Done():
			return
		}
	}
}

type streamWithContext struct {
	grpc.ServerStream
	ctx context.Context
}

// Context implements grpc.ServerStream.
func (s streamWithContext) Context() context.Context { return s.ctx }

// add starts the leader check with the first stream.
func (l *leaderRule) add(cancel *context.CancelCauseFunc) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.streams[cancel] = struct{}{}
	if !l.looking {
		l.looking = true
		l.lookAgain(0)
	}
}

func (l *leaderRule) remove(cancel *context.CancelCauseFunc) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.streams, cancel)
}

// lookAgain checks for a leader after an interval, and repeats that as long as there
// are streams; missed is how often in a row there was no leader.
func (l *leaderRule) lookAgain(missed int) {
	time.AfterFunc(l.interval, func() {
		if l.hasLeader() {
			missed = 0
		} else {
			missed++
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		if missed >= patience {
			for cancel := range l.streams {
				(*cancel)(rpctypes.ErrGRPCNoLeader)
			}
			clear(l.streams)
		}
		if l.looking = len(l.streams) > 0; l.looking {
			l.lookAgain(missed)
		}
	})
}
