package etcdapi

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
)

// A request that requires a leader waits for the member's first leader. Later it is
// refused while the member knows no leader.
func TestFirstLeaderIsWaitedFor(t *testing.T) {
	joined := make(chan struct{})
	var leader atomic.Bool
	rule := newLeaderRule(leader.Load, Limits{RequestTimeout: time.Hour}, joined)
	admitted := make(chan error)
	go func() { admitted <- rule.admit(t.Context()) }()
	select {
	case err := <-admitted:
		t.Fatalf("it did not wait: %v", err)
	case <-time.After(10 * time.Millisecond):
	}
	leader.Store(true)
	close(joined)
	if err := <-admitted; err != nil {
		t.Errorf("with a leader: %v", err)
	}
	leader.Store(false)
	if err := rule.admit(t.Context()); !errors.Is(err, rpctypes.ErrGRPCNoLeader) {
		t.Errorf("without one: %v", err)
	}
	rule = newLeaderRule(leader.Load, Limits{RequestTimeout: time.Millisecond}, make(chan struct{}))
	if err := rule.admit(t.Context()); !errors.Is(err, rpctypes.ErrGRPCNoLeader) {
		t.Errorf("after a request's time: %v", err)
	}
}

func TestNewStreamOutlastsAnElection(t *testing.T) {
	joined := make(chan struct{})
	close(joined)
	for name, c := range map[string]struct {
		lostAt func() time.Time
		want   error
	}{
		"during a handover":    {time.Now, nil},
		"long without leader":  {func() time.Time { return time.Now().Add(-time.Minute) }, rpctypes.ErrGRPCNoLeader},
		"without the redirect": {nil, rpctypes.ErrGRPCNoLeader},
	} {
		var looks atomic.Int32
		rule := newLeaderRule(func() bool { return looks.Add(1) > 3 }, Limits{ElectionTimeout: time.Second}, joined)
		rule.lostAt = c.lostAt
		stream := streamWithContext{ctx: context.WithValue(t.Context(), leaderRequired{}, true)}
		if err := rule.stream(nil, stream, nil, func(any, grpc.ServerStream) error { return nil }); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
