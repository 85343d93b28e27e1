package replica

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/replica/peerpb"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/test/support/wait"
)

// cutOffFrom lets no member accept a connection of the leader. The leader still accepts theirs.
func (c *testCluster) cutOffFrom(leader int) {
	id := c.members[leader].Member()
	for _, i := range c.followers(leader) {
		c.members[i].gate.block(func(from uint64) bool { return from == id })
	}
}

func (c *testCluster) expectVersion(key string, want int64) {
	c.t.Helper()
	for i := range c.members {
		c.put(i, "last", "v") // whatever was proposed before is below it in the log
	}
	for i, m := range c.members {
		c.linearize(i)
		if kvs := m.have(key).GetKvs(); int64(len(kvs)) != min(want, 1) || want > 0 && kvs[0].Version != want {
			c.t.Errorf("m%d has %v, want %d writes", i, kvs, want)
		}
	}
}

func TestLostRequestIsProposedAgain(t *testing.T) {
	t.Parallel()
	for _, through := range []string{"leader", "follower"} {
		t.Run("through the "+through, func(t *testing.T) {
			c := startCluster(t, 3)
			leader := c.leader()
			at := leader
			if through == "follower" {
				at = c.follower()
			}
			c.put(at, "first", "v")
			c.cutOffFrom(leader)
			done := make(chan error, 1)
			go func() { done <- c.tryPut(at, "k", "v", patience) }()
			wait.Eventually(t, "another leader", func() bool { return c.leader() != leader })
			c.heal()
			if err := <-done; err != nil {
				t.Errorf("the client heard %v", err)
			}
			c.expectVersion("k", 1)
		})
	}
}

// The former leader applies nothing, so only another member can know that its request is lost.
func TestAnotherMemberProvesTheLoss(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	old, other := c.leader(), c.follower()
	resumed, now := make(chan struct{}), make(chan struct{})
	close(now)
	resume := sync.OnceFunc(func() { close(resumed) })
	defer resume()
	c.members[old].Machine().History().ObserveLazily(func(int64, []*mvccpb.Event) { <-resumed })
	c.put(other, "first", "v")
	wait.Eventually(t, "the long apply", c.members[old].progress.inLongApply)
	c.cutOffFrom(old)
	ask := func(ctx context.Context, id, after uint64, _ proto.Message, absentBefore func(uint64)) bool {
		for ; ctx.Err() == nil; <-time.After(idleRetry) {
			response, term := c.members[other].Machine().Receipt(id, after)
			if absentBefore(term); response != nil {
				return true
			}
		}
		return false
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	done := make(chan error, 1)
	go func() {
		outcome, err := c.members[old].ProposeAsking(ctx, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("k")}}, now, ask)
		done <- errors.Join(err, outcome.Err)
	}()
	wait.Eventually(t, "another leader", func() bool { return c.leader() != old })
	c.heal()
	if err := <-done; err != nil {
		t.Errorf("the client heard %v", err)
	}
	resume()
	c.expectVersion("k", 1)
}

// The member of the client meets its request in no entry, and then applies a later term.
func TestRequestInASnapshotIsNotProposedAgain(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	old := c.leader()
	c.put(old, "first", "v")
	c.deafen(old)
	c.members[old].gate.block(func(uint64) bool { return true })
	done := make(chan error, 1)
	go func() { done <- c.tryPut(old, "k", "v", patience) }()
	wait.Eventually(t, "the commit by another leader", func() bool { return c.members[c.leader()].value("k") == "v" })
	c.isolate(old)
	c.fill(c.leader(), 20, "v")
	for _, i := range c.followers(old) {
		c.cutLog(i)
	}
	c.heal()
	c.put(old, "after", "v")
	if err := <-done; err != nil && !errors.Is(err, ErrLeaderLost) {
		t.Errorf("the client heard %v", err)
	}
	c.expectVersion("k", 1)
}

func TestBatchIsAppendedOnlyInItsTerm(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	leader, follower := c.members[c.leader()], c.members[c.follower()]
	request, err := proto.Marshal(putRequest("k"))
	if err != nil {
		t.Fatal(err)
	}
	earlier := leader.Status().Term - 1
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	link, err := follower.proposer.forwarder.to(ctx, leader.Member())
	if err != nil {
		t.Fatal(err)
	}
	if answer, err := link.exchange(&peerpb.ProposeRequest{}); !answer.GetKeepsTerm() {
		t.Errorf("a follower of 0.11.0 gets no promise: %v", err)
	}
	answer, err := link.exchange(&peerpb.ProposeRequest{Origin: follower.Member(), Term: earlier + 2, Requests: [][]byte{request}})
	if len(answer.GetNotAppended()) != 1 {
		t.Errorf("forwarded: %v, %v", answer, err)
	}
	late := entryFor(earlier, machine.EncodeBatch(leader.Member(), [][]byte{request}))
	if err := leader.currentRaft().ApplyLog(late, 0).Error(); !errors.Is(err, errOtherTerm) {
		t.Errorf("after the check of the proposer: %v", err)
	}
	c.expectVersion("k", 0)
}

func TestLeaderWaitsAnElectionTimeoutForOneSync(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, func(config *Config) { config.HandOverWhenSlow = true })
	h := &handover{Replica: c.members[0].Replica}
	wait.Eventually(t, "the whole election timeout on an idle disk", func() bool { return h.patienceLeft() == calmElection })
}
