package lease

import (
	"context"
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"muster/kvserver/internal/replica"
	"muster/kvserver/internal/store/machine"
)

// elected wins the election while it looks for the leader.
type elected struct{ *world }

func (e elected) LeaderConn(ctx context.Context) (grpc.ClientConnInterface, error) {
	e.set(func() { e.term = 9 })
	return e.world.LeaderConn(ctx)
}

func TestNewLeaderAnswersItsWaitingClients(t *testing.T) {
	w := newWorld()
	k := w.keeper(t)
	k.config.Replica = elected{w}
	w.grant(1, 10)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if ttl, err := k.Renew(ctx, 1); ttl != 10 || err != nil {
		t.Errorf("Renew: %d, %v", ttl, err)
	}
	w.term = 0
	if granted, left, err := k.TimeToLive(ctx, 1); granted != 10 || left != 11 || err != nil {
		t.Errorf("TimeToLive: %d of %d, %v", left, granted, err)
	}
}

// deposed loses its leadership during each write.
type deposed struct {
	*world
	outcome replica.Outcome
	err     error
}

func (d deposed) ProposeLeading(context.Context, uint64, *pb.InternalRaftRequest) (replica.Outcome, error) {
	return d.outcome, d.err
}

// With the old checkpoint the next leader would end the lease before the promised time.
func TestRenewalThatKeepsTheCheckpointGoesToTheNextLeader(t *testing.T) {
	w := newWorld()
	w.term = 1
	k := w.keeper(t)
	w.store(machine.Lease{ID: 1, TTL: 1000, Remaining: 10})
	for _, leader := range []deposed{{world: w, err: replica.ErrNotLeading}, {world: w, outcome: replica.Outcome{Err: replica.ErrLeaderLost}}} {
		k.config.Replica = leader
		if _, err := k.renewHere(t.Context(), 1); !errors.Is(err, ErrNotLeader) {
			t.Errorf("%v, want ErrNotLeader", err)
		}
	}
}
