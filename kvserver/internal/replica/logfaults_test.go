package replica

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/replica/internal/raftlog"
	"muster/kvserver/test/support/testlog"
	"muster/kvserver/test/support/wait"
)

func openTestLog(t *testing.T, dir string) *raftlog.Log {
	t.Helper()
	log, err := raftlog.Open(dir, nil, hashicorpLogger("log", slog.New(slog.DiscardHandler)), func(error) {})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	return log
}

// newClusterOnSlowDisks is newCluster with a disk for every member. None is
// held when the members stop.
func newClusterOnSlowDisks(t *testing.T, n int, adjust ...func(*Config)) (*testCluster, []*testlog.SlowDisk) {
	t.Helper()
	c := newCluster(t, n, adjust...)
	var disks []*testlog.SlowDisk
	for _, m := range c.members {
		disk := &testlog.SlowDisk{Files: raftlog.OSFiles()}
		t.Cleanup(func() { disk.Release(nil) })
		m.config.files = disk
		disks = append(disks, disk)
	}
	return c, disks
}

// A leader's entries reach the followers while its own disk is slow, and count
// only when that has them, too.
func TestLeaderCountsItsOwnCopyWhenSynced(t *testing.T) {
	t.Parallel()
	for _, members := range []int{1, 3} {
		c, disks := newClusterOnSlowDisks(t, members)
		c.found()
		leader := c.members[c.leader()]
		disk := disks[c.leader()]
		c.put(c.leader(), "before", "1")
		before := leader.Status().Committed

		disk.Hold()
		var err error
		done := wait.Background(func() { err = c.tryPut(c.leader(), "while", "1", patience) })
		if members > 1 {
			wait.Eventually(t, "the followers to have the entry", func() bool {
				for _, m := range c.members {
					if last, err := m.log.LastIndex(); err != nil || last <= before {
						return false
					}
				}
				return true
			})
		}
		commits := func(m *testMember) bool { return m.Status().Committed > before }
		if wait.ClosesSoon(done) || slices.ContainsFunc(c.members, commits) {
			t.Errorf("%d member(s): an entry is committed that the leader does not have on its disk", members)
		}
		disk.Release(nil)
		wait.Closed(t, "the write", done)
		if err != nil {
			t.Errorf("%d member(s): %v", members, err)
		}
		for i := range c.members {
			c.stop(i)
		}
	}
}

// The member whose log fails stops, acknowledges nothing more, and the others
// go on.
func TestFailedLogWriteStopsTheMember(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	leader := c.leader()
	broken := c.members[leader]
	c.put(leader, "before", "v")
	if err := broken.log.Close(); err != nil {
		t.Fatal(err)
	}
	if err := c.tryPut(leader, "after", "v", patience); err == nil {
		t.Error("a write was acknowledged by a member whose log failed")
	}
	select {
	case err := <-broken.Failed():
		if !bytes.Contains([]byte(err.Error()), []byte("write 1 raft log entries")) {
			t.Errorf("failed with %q", err)
		}
	case <-time.After(patience):
		t.Fatal("the member did not report the failed write")
	}
	if err := c.tryPut(leader, "later", "v", patience); !errors.Is(err, ErrStopped) {
		t.Errorf("a write after the failure: %v, want ErrStopped", err)
	}
	if err := broken.Linearize(context.Background()); !errors.Is(err, ErrStopped) {
		t.Errorf("a read after the failure: %v, want ErrStopped", err)
	}
	if err := broken.Close(); !errors.Is(err, errDiskFailed) {
		t.Errorf("close after a failed write: %v, want errDiskFailed", err)
	}
	id, address := c.members[c.followers(leader)[0]].target()
	if broken.transport.AppendEntries(id, address, &raft.AppendEntriesRequest{RPCHeader: commitMessage(commit{leader: broken.Member()}).RPCHeader}, &raft.AppendEntriesResponse{}) == nil {
		t.Error("the closed member can still send heartbeats")
	}
	broken.Replica = nil
	other := c.follower()
	c.put(other, "after", "w")
	if got := c.members[other].value("before"); got != "v" {
		t.Errorf("before is %q on the others", got)
	}
}

// A leader whose log write hangs gives way, and returns as a follower.
func TestHangingLeaderGivesWay(t *testing.T) {
	t.Parallel()
	c, disks := newClusterOnSlowDisks(t, 3, quickElections)
	c.found()
	old := c.leader()
	disks[old].Hold()
	unknown := wait.Background(func() { _ = c.tryPut(old, "unknown", "v", patience) })
	var next int
	wait.Eventually(t, "another leader", func() bool {
		next = c.leader()
		return next != old
	})
	c.put(next, "k", "v")
	disks[old].Release(nil)
	wait.Closed(t, "the write on the disk that hung", unknown)
	wait.Eventually(t, "the old leader to follow", func() bool {
		return c.members[old].Status().Leader == c.members[next].Member()
	})
	c.linearize(old)
	if got := c.members[old].value("k"); got != "v" {
		t.Errorf("the old leader reads %q", got)
	}
}
