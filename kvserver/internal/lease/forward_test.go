package lease

import (
	"context"
	"errors"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/internal/lease/leasepb"
	"muster/kvserver/internal/replica"
	"muster/kvserver/internal/store/machine"
)

// elected wins the election while it looks for the leader.
type elected struct{ *world }

func (e elected) AskLeader(ctx context.Context, call replica.LeaderCall) error {
	e.set(func() { e.term = 9 })
	return e.world.AskLeader(ctx, call)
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
	for _, leader := range []deposed{
		{world: w, err: replica.ErrNotLeading},
		{world: w, outcome: replica.Outcome{Err: replica.ErrLeaderLost}},
	} {
		k.config.Replica = leader
		if _, err := k.renewHere(t.Context(), 1, replica.Quorum{}); !errors.Is(err, ErrNotLeader) {
			t.Errorf("%v, want ErrNotLeader", err)
		}
	}
}

// This leader can reach nobody, so it answers only if it needs no round of its own.
func TestFollowersQuorumReplacesTheLeadersRound(t *testing.T) {
	const known, revoking, unknown, term = 1, 2, 3, 4
	w := newWorld()
	w.term, w.cut = term, true
	k := w.keeper(t)
	k.config.Revoking = func(id int64) bool { return id == revoking }
	w.grant(known, 10)
	w.grant(revoking, 10)
	service := &Service{}
	service.Answer(k)
	voters := []uint64{1, 2, 3}
	for name, test := range map[string]struct {
		request *leasepb.LeaseRequest
		renewed bool
	}{
		"a follower with a quorum":       {&leasepb.LeaseRequest{Id: known, Term: term, Voters: voters}, true},
		"a follower without one":         {&leasepb.LeaseRequest{Id: known}, false},
		"a quorum of other voters":       {&leasepb.LeaseRequest{Id: known, Term: term, Voters: voters[1:]}, false},
		"a quorum in another term":       {&leasepb.LeaseRequest{Id: known, Term: term + 1, Voters: voters}, false},
		"a follower may have revoked it": {&leasepb.LeaseRequest{Id: revoking, Term: term, Voters: voters}, false},
		"a follower may have granted it": {&leasepb.LeaseRequest{Id: unknown, Term: term, Voters: voters}, false},
	} {
		response, err := service.Renew(t.Context(), test.request)
		if err != nil || response.GetNotLeader() == test.renewed || response.GetNotFound() {
			t.Errorf("%s: %v, %v", name, response, err)
		}
	}
}
