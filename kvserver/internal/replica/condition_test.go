package replica

import (
	"slices"
	"testing"
	"time"

	"muster/kvserver/internal/metrics"
	"muster/kvserver/report"
	"muster/kvserver/test/support/testlog"
	"muster/kvserver/test/support/wait"
)

// startOnSlowDisks starts three members whose syncs the test controls.
func startOnSlowDisks(t *testing.T, adjust ...func(*Config)) (c *testCluster, disks []*testlog.SlowDisk) {
	c, disks = newClusterOnSlowDisks(t, 3, adjust...)
	c.found()
	return c, disks
}

func TestConditionNamesTheHangingDisk(t *testing.T) {
	t.Parallel()
	c, disks := startOnSlowDisks(t, func(config *Config) { config.ElectionTimeout = 3 * time.Second })
	leader := c.leader()
	sick, other := c.followers(leader)[0], c.followers(leader)[1]
	explains := func(i int, want report.SlowCause) {
		t.Helper()
		wait.Eventually(t, "the cause "+string(want), func() bool {
			cause, _ := c.members[i].ExplainDelay(time.Now().Add(-300 * time.Millisecond))
			return cause == want
		})
	}
	disks[sick].Hold()
	c.put(leader, "k", "v")
	explains(sick, report.SlowOwnDisk)
	if own := c.members[sick].Condition(); own.DiskPending == 0 || own.SyncSamples == 0 || own.Peers != nil || own.LeaderChanges != nil {
		t.Errorf("the follower reports %+v", own)
	}
	wait.Eventually(t, "one member that is behind", func() bool {
		behind := slices.DeleteFunc(c.members[leader].Condition().Peers, func(p report.PeerCondition) bool { return p.BehindEntries == 0 })
		return len(behind) == 1 && behind[0].Member == metrics.ID(c.members[sick].Member()) && behind[0].Behind > time.Second
	})
	explains(leader, report.SlowUnknown) // the quorum does without the member
	disks[other].Hold()
	_ = c.tryPut(leader, "k", "v", time.Second)
	explains(leader, report.SlowPeer)
	disks[sick].Release(nil)
	disks[other].Release(nil)
	c.stop(leader)
	wait.Eventually(t, "a leader change", func() bool { return len(c.members[sick].Condition().LeaderChanges) > 0 })
	c.stop(other)
	explains(sick, report.SlowNoLeader)
}
