package replica

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"muster/kvserver/internal/metrics"
	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/internal/replica/internal/timing"
	"muster/kvserver/test/support/wait"
)

// writeUntil writes through a member until the condition holds.
func (c *testCluster) writeUntil(i int, what string, holds func() bool) {
	c.t.Helper()
	wait.Eventually(c.t, what, func() bool {
		_ = c.tryPut(i, "k", "v", testElection)
		return holds()
	})
}

// Each sync ends before the followers miss the leader.
func TestLeaderWithLongSyncsAbdicates(t *testing.T) {
	t.Parallel()
	c, disks := startOnSlowDisks(t, quickElections)
	old := c.leader()
	disks[old].Delay(testElection * 5 / 4)
	c.writeUntil(old, "another leader", func() bool { return c.leader() != old })
}

func TestHangingMemberKnowsTheLeaderAndIsNotHealthy(t *testing.T) {
	t.Parallel()
	c, disks := startOnSlowDisks(t, quickElections)
	old := c.leader()
	disks[old].Hold()
	c.writeUntil(old, "the new leader", func() bool {
		leader := c.index(c.members[old].Status().Leader)
		return leader >= 0 && leader != old
	})
	if err := c.members[old].CheckHealth(t.Context()); !errors.Is(err, errDiskHangs) {
		t.Errorf("health: %v", err)
	}
}

func TestElectionOnSlowDisksEnds(t *testing.T) {
	t.Parallel()
	c, disks := startOnSlowDisks(t, quickElections)
	old := c.leader()
	for _, i := range c.followers(old) {
		disks[i].Delay(testElection)
	}
	c.kill(old)
	c.put(c.followers(old)[0], "k", "v")
}

func TestFollowerCatchesUpWithFewSyncs(t *testing.T) {
	t.Parallel()
	c, disks := startOnSlowDisks(t, hasty)
	leader, slow := c.leader(), c.follower()
	disks[slow].Hold()
	c.fill(leader, 8*64, "v")
	released := time.Now()
	disks[slow].Release(nil)
	c.put(slow, "k", "v")
	if _, syncs := c.members[slow].log.Writes.Median(timing.Kept, released); syncs > 7 {
		t.Errorf("%d syncs", syncs)
	}
}

func TestMemberThatMissedAPromotionVotes(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	const lost, behind, removed = 0, 1, 2
	promoted := c.add(lost, true)
	c.joined(promoted)
	c.linearize(behind)
	c.stop(behind)
	c.put(promoted, "k", "v")
	c.change(lost, Change{Action: PromoteMember, Member: c.members[promoted].Member()})
	c.change(lost, Change{Action: RemoveMember, Member: c.members[removed].Member()})
	c.put(promoted, "k", "v")
	for _, i := range []int{removed, lost, promoted} {
		c.stop(i)
	}
	c.start(promoted)
	c.start(behind)
	c.awaitReady(behind)
}

// Only the initial members are asked whether this one has lost its data, and they are down. A later
// member that lacks acknowledged writes would win with its vote.
func TestEmptyMemberVotesOnlyForInitialMembers(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.start(0)
	later := raftconfig.ServerID(77)
	request := &raft.RequestVoteRequest{RPCHeader: raft.RPCHeader{ID: []byte(later)}, Term: 12, LastLogTerm: 11, LastLogIndex: 1000}
	c.members[0].adapt(raft.RPC{Command: request}, nil)
	if raft.ServerID(request.ID) != later {
		t.Errorf("raft takes the candidate for the voter %s", request.ID)
	}
}

func TestAddedVoterCompletesAQuorum(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2)
	added := c.add(0, false)
	c.stop(1)
	wait.Eventually(t, "no leader", func() bool { return c.members[0].Status().Leader == 0 })
	c.joined(added)
}

func TestRemovedMemberLeavesNoSeries(t *testing.T) {
	t.Parallel()
	registry := prometheus.NewRegistry()
	c := startCluster(t, 1, func(config *Config) { config.Metrics = metrics.NewReplica(registry) })
	added := c.add(0, true)
	c.members[added].config.Metrics = nil
	c.joined(added)
	id := c.members[added].Member()
	c.stop(added)
	c.change(0, Change{Action: RemoveMember, Member: id})
	wait.Eventually(t, "the end of its series", func() bool {
		families, err := registry.Gather()
		return err == nil && !strings.Contains(fmt.Sprint(families), metrics.ID(id))
	})
}
