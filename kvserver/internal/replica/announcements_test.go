package replica

import (
	"context"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/kvserver/test/support/wait"
)

func TestFollowerDoesNotWaitForTheLeadersApply(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	leader, follower := c.members[c.leader()], c.follower()
	c.put(c.leader(), "k", "v")
	pacer := leader.proposer.pacer
	wait.Eventually(t, "a quiet cluster", func() bool {
		pacer.mu.Lock()
		defer pacer.mu.Unlock()
		pacer.credit = 0
		return pacer.appended == 0
	})
	held, release := context.WithCancel(t.Context())
	defer release()
	if _, err := leader.machine.History().Observe(func(int64, []*mvccpb.Event) { <-held.Done() }); err != nil {
		t.Fatal(err)
	}
	before := leader.committed()
	c.put(follower, "k", "v")
	receiver := c.members[follower].commitReceiver
	wait.Eventually(t, "the answer of the leader", func() bool {
		receiver.mu.Lock()
		defer receiver.mu.Unlock()
		return receiver.newest.index > before
	})
}
