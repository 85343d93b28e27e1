package replica

import (
	"context"
	"sync"
	"testing"

	"github.com/hashicorp/raft"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/kvserver/test/support/wait"
)

func TestLongApplyDoesNotBlockRaft(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	leader := c.leader()
	slow := c.followers(leader)[0]
	member, resumed := c.members[slow], make(chan struct{})
	resume := sync.OnceFunc(func() { close(resumed) })
	defer resume()
	member.Machine().History().ObserveLazily(func(int64, []*mvccpb.Event) { <-resumed })
	for range 3 * maxUnapplied {
		wait.NoError(t, "a write", func() error {
			ctx, cancel := context.WithTimeout(t.Context(), wait.Patience/10)
			defer cancel()
			member.MoveLeader(ctx, c.members[leader].Member()) // on a busy machine it may have been elected
			return c.tryPut(leader, "k", "v", wait.Patience/10)
		})
		committed := c.members[leader].committed()
		wait.Eventually(t, "the slow member stores the entry", func() bool {
			return member.progress.inLongApply() && member.currentRaft().LastIndex() >= committed
		})
	}
	resume()
	c.linearize(slow)
}

func TestNoSnapshotAfterASkippedEntry(t *testing.T) {
	t.Parallel()
	member := startCluster(t, 1).members[0]
	member.Machine().Interrupt()
	adapter := &fsm{machine: member.Machine(), progress: &progress{}, waiters: newWaiters(), fail: func(error) {}}
	adapter.committed = func(uint64) {}
	adapter.Apply(&raft.Log{Index: 1000, Term: 9})
	if _, err := adapter.Snapshot(); err == nil {
		t.Error("raft may cut off an entry that was not applied")
	}
}
