package replica

import (
	"context"
	"testing"

	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/wait"
)

// A member has moved, and not everybody here knows its new peer URL yet: a
// request that waits for a connection to it does not wait for one that somebody
// else has replaced.
func TestReplacedConnectionIsNotWaitedFor(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2)
	from, to := c.members[0], c.members[1]
	peers, member, urls := newPeers(from.port), to.Member(), []string{"http://" + to.gate.address()}
	defer func() { _ = peers.close() }()
	to.gate.block(func(uint64) bool { return true })
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	connected := make(chan error, 1)
	go func() {
		_, err := peers.ready(ctx, member, urls)
		connected <- err
	}()
	wait.Eventually(t, "a connection to be tried", func() bool {
		peers.mu.Lock()
		defer peers.mu.Unlock()
		return peers.conns[member] != nil
	})
	if _, err := peers.conn(member, []string{"http://" + loopback.Address(t)}); err != nil {
		t.Fatal(err)
	}
	to.gate.block(nobody)
	if err := <-connected; err != nil {
		t.Error(err)
	}
}
