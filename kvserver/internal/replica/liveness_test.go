package replica

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc"

	"muster/kvserver/internal/base/memberid"
	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/internal/replica/peerpb"
	"muster/kvserver/test/support/wait"
)

func TestLeaderThatCannotBeDialledServesFollowers(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, hasty)
	leader := c.leader()
	c.members[leader].gate.block(func(uint64) bool { return true })
	for range 2 { // the second time the standby connections are lost, too
		for _, i := range c.followers(leader) {
			c.put(i, "k", "v")
			c.linearize(i)
			c.members[leader].port.Expel(c.members[i].Member())
		}
	}
}

func TestCallsDoNotWaitForADeposedLeader(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, hasty)
	leader, follower := c.members[c.leader()], c.members[c.follower()]
	leader.members.turn <- struct{}{} // the call gets no answer
	calling := make(chan struct{})
	called := wait.Background(func() {
		_ = follower.AskLeader(t.Context(), func(ctx context.Context, conn grpc.ClientConnInterface, _ Quorum) error {
			close(calling)
			_, err := peerpb.NewPeerClient(conn).Reconfigure(ctx, &peerpb.ReconfigureRequest{})
			return err
		})
	})
	wait.Closed(t, "the call", calling)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := leader.MoveLeader(ctx, follower.Member()); err != nil {
		t.Fatal(err)
	}
	wait.Closed(t, "the end of the call", called)
}

// holdSnapshot sends the beginning of a snapshot, and returns when raft waits for the rest.
func holdSnapshot(t *testing.T, from, to *testMember) (end func() error) {
	data, source := io.Pipe()
	t.Cleanup(func() { _ = source.Close() })
	id, sender := raftconfig.ServerID(to.Member()), []byte(raftconfig.ServerID(from.Member()))
	request := &raft.InstallSnapshotRequest{
		RPCHeader:       raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: sender, Addr: sender},
		SnapshotVersion: raft.SnapshotVersionMax, Configuration: raft.EncodeConfiguration(raft.Configuration{}),
		Term: from.Status().Term, LastLogTerm: from.Status().Term, LastLogIndex: 1000, Size: 1 << 30,
	}
	go source.Write(make([]byte, 1<<20))
	go from.transport.InstallSnapshot(id, raftconfig.Address{PeerURLs: to.config.Self.PeerURLs}.Encode(), request, &raft.InstallSnapshotResponse{}, data)
	wait.NoError(t, "the beginning of the snapshot", func() error {
		_, err := os.Stat(filepath.Join(to.config.Dir, "snapshots", "incoming"))
		return err
	})
	return source.Close
}

func TestUnfinishedSnapshotDelaysNoElection(t *testing.T) {
	t.Parallel()
	var log lines
	c := startCluster(t, 3, hasty, func(config *Config) { config.Logger = log.logger() })
	leader := c.leader()
	receiver, other := c.followers(leader)[0], c.followers(leader)[1]
	holdSnapshot(t, c.members[leader], c.members[receiver])
	if err := c.members[leader].MoveLeader(t.Context(), c.members[other].Member()); err != nil {
		t.Fatal(err)
	}
	c.put(receiver, "k", "v")
	wait.Eventually(t, "the reason in the log", func() bool { return log.contain("a later term has begun") })
}

func TestLogIsKeptWhileASnapshotIsSent(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, func(config *Config) { config.SnapshotEntries = 10 })
	leader := c.leader()
	sender, receiver, other := c.members[leader], c.followers(leader)[0], c.members[c.followers(leader)[1]]
	end := holdSnapshot(t, sender, c.members[receiver])
	held := sender.currentRaft().LastIndex()
	for range 2 {
		from := sender.currentRaft().LastIndex()
		c.fill(leader, 12, "v")
		wait.Eventually(t, "another member to cut its log", func() bool { return other.snapshots.Index() > from })
	}
	if index := sender.snapshots.Index(); index > held && sender.transport.MemberCatchesUp() {
		t.Errorf("the leader has cut its log at %d, during a snapshot that began at %d", index, held)
	}
	c.stop(receiver)
	_ = end()
	wait.Eventually(t, "the leader to cut its log", func() bool { return sender.snapshots.Index() > held })
}

func TestUnfinishedSnapshotDelaysNoStop(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, hasty)
	receiver := c.follower()
	holdSnapshot(t, c.members[c.leader()], c.members[receiver])
	wait.Closed(t, "the stop", wait.Background(func() { c.stop(receiver) }))
}

// The member with the newest log has been alone so long that raft has made it a candidate.
func TestWaitingCandidateStandsWhenAQuorumReturns(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, quickElections)
	const newest, stale, absent = 0, 1, 2
	c.stop(stale)
	c.put(newest, "k", "v")
	c.stop(newest)
	c.stop(absent)
	c.start(newest)
	instance := c.members[newest].currentRaft()
	settings := instance.ReloadableConfig()
	settings.ElectionTimeout = time.Hour // raft does not ask for pre-votes a second time
	if err := instance.ReloadConfig(settings); err != nil {
		t.Fatal(err)
	}
	wait.Eventually(t, "a candidate", func() bool { return instance.State() == raft.Candidate })
	var log lines
	hasty(&c.members[stale].config)
	c.members[stale].config.Logger = log.logger()
	c.start(stale)
	wait.Eventually(t, "a leader", func() bool { return c.members[stale].Status().Leader != 0 })
	if log.contain("starting an election") {
		t.Error("the member with the older log has started an election")
	}
}

// With these timeouts a lost election is not repeated.
func TestCandidateLearnsTheTermFirst(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, hasty)
	newest := c.leader()
	voter, absent := c.followers(newest)[0], c.followers(newest)[1]
	c.stop(voter)
	c.put(newest, "k", "v")
	c.stop(absent)
	c.stop(newest)
	c.start(voter)
	wait.Eventually(t, "a later term", func() bool { return c.members[voter].elector.becomeFollower(t.Context(), 50) })
	c.start(newest)
	c.awaitReady(newest)
}

func TestNewClusterReplacesAnOldOneHostByHost(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.put(0, "k", "old")
	url := func(i int) string { return c.members[i].config.Self.PeerURLs[0] }
	next, err := memberid.ParseInitialCluster(fmt.Sprintf("m0=%s,m1=%s,m2=%s", url(0), url(1), url(2)), "another token")
	if err != nil {
		t.Fatal(err)
	}
	for i, m := range c.members {
		c.stop(i)
		m.config.Dir, m.config.Cluster = m.config.Dir+"-new", next
		m.config.Self, _ = next.ByName(m.config.Self.Name)
		c.start(i)
	}
	for i, m := range c.members {
		if c.awaitReady(i); m.value("k") != "" {
			t.Errorf("m%d has data of the old cluster", i)
		}
	}
}

func TestMemberSaysThatItWaitsForItsSnapshot(t *testing.T) {
	t.Parallel()
	var log lines
	c := newCluster(t, 5, quickElections) // two members are no quorum, so neither becomes ready
	c.members[1].config.Logger = log.logger()
	c.start(0)
	c.start(1)
	holdSnapshot(t, c.members[0], c.members[1])
	wait.Eventually(t, "the reason in the log", func() bool { return log.contain("waiting for the snapshot") })
}
