package replica

import (
	"slices"
	"testing"
	"time"

	"muster/kvserver/internal/replica/peerpb"
	"muster/kvserver/test/support/randomtest"
	"muster/kvserver/test/support/wait"
)

// hasty has no election begin by a timeout.
func hasty(config *Config) { config.ElectionTimeout, config.HastenElection = never, true }

// kill ends a member for the others: nobody listens at its address, and its
// connections are gone.
func (c *testCluster) kill(i int) {
	c.t.Helper()
	if err := c.members[i].gate.listener.Close(); err != nil {
		c.t.Fatal(err)
	}
	c.isolate(i)
}

// A leader whose process is gone is replaced at once, however long the election
// timeout is.
func TestFailedLeaderIsReplaced(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, hasty)
	lost := c.leader()
	c.put(lost, "k", "v")
	c.kill(lost)
	wait.Eventually(t, "another leader", func() bool { return c.leader() != lost })
	for _, i := range c.followers(lost) {
		if err := c.tryPut(i, "k", "w", patience); err != nil {
			t.Errorf("put through m%d: %v", i, err)
		}
	}
}

// A member that has lost its leader does not depose it while another member
// hears it. When all have lost it, exactly one starts an election.
func TestElectionNeedsAQuorumWithoutLeader(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, hasty) // with five, late answers can split the vote, and no timeout repeats it
	leader := c.leader()
	lost, term := c.members[leader].Member(), c.members[leader].Status().Term
	followers := c.followers(leader)
	for _, i := range followers {
		wait.Eventually(t, "a message of the leader to each follower", func() bool {
			return c.members[i].Status().Leader == lost && !c.members[i].detector.Electing(never)
		})
	}
	// What the leader sends does not arrive any more.
	for _, i := range followers {
		c.members[i].gate.block(func(from uint64) bool { return from == lost })
	}
	lose := func(i int) { c.members[i].detector.MarkFailed(lost, time.Now().Add(time.Hour)) }
	lose(followers[0])
	for range 20 {
		if c.members[followers[0]].elector.isBestCandidate(t.Context()) {
			t.Fatal("a member that alone has lost the leader starts an election")
		}
	}
	if now := c.members[leader].Status().Term; now != term {
		t.Errorf("term %d became %d", term, now)
	}
	var next int
	wait.Eventually(t, "another leader", func() bool {
		for _, i := range followers {
			lose(i) // again, because an earlier message of the leader can arrive late
			c.members[i].detector.WakeUp()
		}
		next = c.leader()
		return next != leader
	})
	if now := c.members[next].Status().Term; now != term+1 {
		t.Errorf("term %d became %d, want one election", term, now)
	}
}

// The member with the newest log starts the election, of several the one with the
// lowest ID.
func TestCandidatesAreOrdered(t *testing.T) {
	view := peerpb.SuccessionResponse_LEADERLESS
	want := []peerState{{view, 9, true, 3, 1}, {view, 8, true, 2, 7}, {view, 1, true, 2, 6}, {view, 2, true, 2, 6}, {view, 3, false, 4, 9}}
	got := slices.Clone(want)
	randomtest.New(t).Shuffle(len(got), func(i, j int) { got[i], got[j] = got[j], got[i] })
	slices.SortFunc(got, func(a, b peerState) int {
		if a.betterThan(b) {
			return -1
		}
		return 1
	})
	if !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestOnlyAPossibleWinnerStands(t *testing.T) {
	member := func(id, index uint64, canStand bool) peerState {
		return peerState{member: id, canStand: canStand, lastTerm: 2, lastIndex: index}
	}
	for name, test := range map[string]struct {
		others []peerState
		want   bool
	}{
		"alone":                             {nil, false},
		"the other log is older":            {[]peerState{member(2, 4, true)}, true},
		"a newer log can stand":             {[]peerState{member(2, 6, true), member(3, 4, true)}, false},
		"the vote of a newer log is needed": {[]peerState{member(2, 6, false)}, false},
		"a quorum without the newer log":    {[]peerState{member(2, 6, false), member(3, 5, true)}, true},
	} {
		if got := member(1, 5, true).shouldStand(test.others, 2); got != test.want {
			t.Errorf("%s: stands is %v", name, got)
		}
	}
}
