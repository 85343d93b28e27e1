package replica

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/test/support/wait"
)

func TestWhichCommitAFollowerIsSent(t *testing.T) {
	const leader, follower, term, committed = 1, 2, 7, 10
	for name, test := range map[string]struct {
		voters   []uint64
		synced   map[uint64]uint64
		led, now uint64 // terms; 0 is the leader's
		last     uint64 // 0 is beyond all entries
		want     uint64
	}{
		"the leader of three has synced":  {voters: []uint64{1, 2, 3}, synced: map[uint64]uint64{1: 12}, want: 12},
		"the leader of two has synced":    {voters: []uint64{1, 2}, synced: map[uint64]uint64{1: 12}, want: 12},
		"only the followers have synced":  {voters: []uint64{1, 2, 3}, synced: map[uint64]uint64{2: 12, 3: 12}, want: committed},
		"the message ends earlier":        {voters: []uint64{1, 2, 3}, synced: map[uint64]uint64{1: 12}, last: 11, want: 11},
		"the follower is far behind":      {voters: []uint64{1, 2, 3}, synced: map[uint64]uint64{1: 12}, last: 5, want: 5},
		"the leader of four has synced":   {voters: []uint64{1, 2, 3, 4}, synced: map[uint64]uint64{1: 12}, want: committed},
		"of five, another voter, too":     {voters: []uint64{1, 2, 3, 4, 5}, synced: map[uint64]uint64{1: 14, 3: 11, 4: 12}, want: 12},
		"of five, the leader is behind":   {voters: []uint64{1, 2, 3, 4, 5}, synced: map[uint64]uint64{1: 11, 3: 14, 4: 14}, want: 11},
		"the follower counts only once":   {voters: []uint64{1, 2, 3, 4, 5}, synced: map[uint64]uint64{1: 12, 2: 12}, want: committed},
		"a learner completes no quorum":   {voters: []uint64{1, 2, 3, 4, 5}, synced: map[uint64]uint64{1: 12, 6: 12}, want: committed},
		"of seven, two more are needed":   {voters: []uint64{1, 2, 3, 4, 5, 6, 7}, synced: map[uint64]uint64{1: 14, 3: 14, 4: 12}, want: 12},
		"the follower is a learner":       {voters: []uint64{1, 3, 4}, synced: map[uint64]uint64{1: 12}, want: committed},
		"the leader has removed itself":   {voters: []uint64{2, 3, 4}, synced: map[uint64]uint64{1: 12}, want: committed},
		"no entry of the term is applied": {voters: []uint64{1, 2, 3}, synced: map[uint64]uint64{1: 12}, led: term - 1, want: committed},
		"the leader has a successor":      {voters: []uint64{1, 2, 3}, synced: map[uint64]uint64{1: 12}, now: term + 1},
	} {
		voters := map[uint64]raftconfig.Address{}
		for _, member := range test.voters {
			voters[member] = raftconfig.Address{}
		}
		commits := &earlyCommits{
			self: leader, committed: func() uint64 { return committed },
			led:    func() uint64 { return cmp.Or(test.led, term) },
			view:   func() (uint64, uint64) { return cmp.Or(test.now, term), leader },
			voters: func() (map[uint64]raftconfig.Address, error) { return voters, nil },
		}
		for member := range uint64(8) { // what was synced in an earlier term may have been overwritten
			commits.noteSynced(member, term-1, 20)
		}
		for member, index := range test.synced {
			commits.noteSynced(member, term, index)
			commits.noteSynced(member, term-1, 20)
		}
		if before := commits.readIndex(term); before.index != committed {
			t.Errorf("%s: reads wait for entry %d before it was sent as committed", name, before.index)
		}
		if got := commits.commitFor(follower, term, cmp.Or(test.last, 100)); got != test.want {
			t.Errorf("%s: the commit index is %d, want %d", name, got, test.want)
		}
		if read := commits.readIndex(term); read != (readIndex{max(test.want, committed), term}) {
			t.Errorf("%s: the read index is %+v", name, read)
		}
	}
}

// The leader gets no answers, so the write has taken one round trip.
func TestFollowerCommitsBeforeTheLeader(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, func(config *Config) { config.ElectionTimeout = never })
	at := c.leader()
	leader, writer, reader := c.members[at], c.followers(at)[0], c.followers(at)[1]
	for _, i := range c.followers(at) { // raft opens its pipeline after the first accepted entry
		c.put(i, "k", "old")
	}
	c.put(at, "k", "old")
	wait.Eventually(t, "the answers of both followers", func() bool {
		return !slices.ContainsFunc(c.followers(at), func(i int) bool {
			follower, _ := leader.transport.Follower(leader.Status().Term, raftconfig.ServerID(c.members[i].Member()))
			return follower.Confirmed < leader.committed()
		})
	})
	c.deafen(at)
	if err := c.tryPut(writer, "k", "new", patience); err != nil {
		t.Fatal(err)
	}
	acknowledged := c.members[writer].committed()
	if leader.committed() >= acknowledged {
		t.Fatal("the leader has heard of the commit")
	}
	index, err := c.members[reader].reader.index(t.Context())
	if err != nil || index.index < acknowledged {
		t.Errorf("after the write of entry %d, the read index is %+v (%v)", acknowledged, index, err)
	}
	c.heal()
}

func TestLeaderIsConfirmedWhileNoFollowerCanSync(t *testing.T) {
	t.Parallel()
	c, disks := startOnSlowDisks(t, hasty)
	at := c.leader()
	leader := c.members[at]
	for _, i := range c.followers(at) {
		c.put(i, "k", "old")
	}
	for _, i := range c.followers(at) {
		disks[i].Hold()
		defer disks[i].Release(nil)
	}
	c.writeUntil(at, "an early commit", func() bool { return leader.commits.readIndex(leader.Status().Term).index > leader.committed() })
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := leader.Confirm(ctx); err != nil {
		t.Errorf("no lease can be renewed: %v", err)
	}
}

func TestFollowerDoesNotWaitForTheLeadersApply(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	leader, follower := c.members[c.leader()], c.follower()
	held, release := context.WithCancel(t.Context())
	defer release()
	if _, err := leader.machine.History().Observe(func(int64, []*mvccpb.Event) { <-held.Done() }); err != nil {
		t.Fatal(err)
	}
	c.put(follower, "k", "v")
}

// Without raft's timer, a learner and the followers of five hear of a commit only from the pipeline.
func TestEveryMemberIsSentTheCommit(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 5, func(config *Config) { config.ElectionTimeout = never })
	c.joined(c.add(c.leader(), true))
	for writer := range c.members {
		value := strconv.Itoa(writer)
		c.put(writer, "k", value)
		wait.Eventually(t, "the write on all members", func() bool {
			return !slices.ContainsFunc(c.members, func(m *testMember) bool { return m.value("k") != value })
		})
	}
}

func TestReadDoesNotWaitForAnEntryThatWasLostWithItsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &progress{}
		covered := wait.Background(func() {
			if err := p.cover(t.Context(), readIndex{index: 20, term: 3}); err != nil {
				t.Error(err)
			}
		})
		p.advance(10, 3)
		if wait.ClosesSoon(covered) {
			t.Error("the read does not wait for its index")
		}
		p.advance(12, 4)
		wait.Closed(t, "the read", covered)

		committed, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		if err := p.cover(committed, readIndex{index: 20}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a read index without a term is committed, and a later term does not replace it: %v", err)
		}
	})
}
