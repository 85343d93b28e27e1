package replica

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"muster/kvserver/internal/metrics"
	"muster/kvserver/internal/replica/internal/timing"
	"muster/kvserver/internal/replica/peerpb"
	"muster/kvserver/test/support/wait"
)

func TestVerdict(t *testing.T) {
	delays := map[rune]time.Duration{'f': time.Millisecond, 'm': 30 * time.Millisecond, 's': 100 * time.Millisecond, 'h': time.Minute, '?': 0}
	for name, c := range map[string]struct {
		rounds, others string
		want           bool
	}{
		"slow":                  {"ssssss", "ff", true},
		"hanging":               {"hh", "ff", true},
		"short delays":          {"sssfffsssfffh", "ff", false},
		"slower, but fast":      {"mmmmmmmm", "ff", false},
		"all are slow":          {"ssssssss", "mm", false},
		"needed for the quorum": {"hhhh", "fh", false},
		"a silent member":       {"hhhh", "f?", false},
		"two members":           {"hhhh", "f", false},
		"one good moment":       {"ssssssff", "ff", true},
		"recovered":             {"ssssssffffff", "ff", false},
	} {
		others := peerSpeeds{quorum: 2}
		for _, each := range c.others {
			others.peers = append(others.peers, peerSpeed{TermResponse: &peerpb.TermResponse{Delay: int64(delays[each])}})
		}
		var v verdict
		for _, each := range c.rounds {
			v = v.next(bottleneck{slowDisk, delays[each]}, others, time.Second)
		}
		if v.slow != c.want {
			t.Errorf("%s: %+v", name, v)
		}
	}
}

// Each member takes all others for fast, and acts on answers that have become old.
func TestMajorityIsNeverSlow(t *testing.T) {
	random, most := rand.New(rand.NewPCG(1, 1)), 0
	for range 500 {
		var verdicts [5]verdict
		var heard [5][]peerSpeed
		for range 200 {
			i := random.IntN(5)
			if n := len(heard[i]); n < 4 {
				heard[i] = append(heard[i], peerSpeed{TermResponse: &peerpb.TermResponse{Delay: 1, Suspect: verdicts[(i+1+n)%5].score > 0}})
				continue
			}
			verdicts[i], heard[i] = verdicts[i].next(bottleneck{slowDisk, time.Minute}, peerSpeeds{peers: heard[i], quorum: 3}, time.Second), nil
			slow := 0
			for _, v := range verdicts {
				if v.slow {
					slow++
				}
			}
			most = max(most, slow)
		}
	}
	if most != 2 {
		t.Errorf("up to %d of 5 members were slow at once", most)
	}
}

func TestSlowLeaderHandsOverAndRecovers(t *testing.T) {
	t.Parallel()
	c, disks := startOnSlowDisks(t, func(config *Config) { config.HandOverWhenSlow, config.ElectionTimeout = true, time.Second })
	old := c.leader()
	disks[old].Delay(400 * time.Millisecond)
	c.writeUntil(old, "another leader", func() bool { return c.members[old].Slow() && c.leader() != old })
	disks[old].Release(nil)
	c.writeUntil(old, "the recovery", func() bool { return !c.members[old].Slow() })
}

// The former leader stores the new term, and then its vote. raft knows no leader until both are on disk.
func TestSlowVoterKnowsTheNewLeader(t *testing.T) {
	t.Parallel()
	handovers := metrics.NewReplica(nil)
	c, disks := startOnSlowDisks(t, func(config *Config) {
		config.HandOverWhenSlow, config.ElectionTimeout, config.Metrics = true, time.Second, handovers
	})
	old := c.leader()
	c.fill(old, 2*speedSamples, "v")
	term := c.members[old].Status().Term
	disks[old].Delay(600 * time.Millisecond)
	c.writeUntil(old, "a slow member", c.members[old].Slow)
	if samples := c.members[old].Condition().SyncSamples; samples != speedSamples {
		t.Errorf("the slow member reports the median of %d syncs", samples)
	}
	wait.Eventually(t, "a new term", func() bool { return c.members[old].Status().Term > term })
	disks[old].Hold()
	wait.Eventually(t, "the new leader", func() bool {
		leader := c.index(c.members[old].Status().Leader)
		return leader >= 0 && leader != old
	})
	wait.Eventually(t, "a counted handover", func() bool { return testutil.ToFloat64(handovers.Handovers.WithLabelValues("disk")) > 0 })
}

func TestLateAnswersEndAVerdictOnlyIfTheyLast(t *testing.T) {
	own, late := bottleneck{slowProcessor, time.Second}, peerSpeeds{quorum: 2, peers: []peerSpeed{{late: true}, {late: true}}}
	rounds := 0
	for v := (verdict{score: highestScore, slow: true}); v.slow && rounds < 100; rounds++ {
		v = v.next(own, late, time.Second)
	}
	if rounds != 7 {
		t.Errorf("slow for %d rounds", rounds)
	}
	if (verdict{score: slowScore - 1}).next(own, late, time.Second).slow {
		t.Error("a member has become slow without answers")
	}
}

func TestWhoIsStarved(t *testing.T) {
	now := time.Now()
	took := func(milliseconds ...int) *timing.Operations {
		var operations timing.Operations
		for _, each := range milliseconds {
			operations.End(now.Add(-time.Duration(each)*time.Millisecond), now)
		}
		return &operations
	}
	if !starved(took(40, 0, 80), took(90, 90, 90), now) {
		t.Error("a member that mostly wakes up late is not starved")
	}
	if starved(took(0, 0, 80), took(), now) || starved(took(20, 20, 20), took(500, 500, 500), now) {
		t.Error("one late wake-up, or a slow disk, counts as starvation")
	}
}

func TestReasonOfSlowness(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		delays
		want bottleneck
	}{
		"slow disk":                   {delays{sync: 500 * ms, behind: 900 * ms}, bottleneck{slowDisk, 900 * ms}},
		"slow disk on a busy machine": {delays{sync: 500 * ms, processor: 80 * ms}, bottleneck{slowDisk, 500 * ms}},
		"starved, with slow syncs":    {delays{sync: 628 * ms, processor: 400 * ms}, bottleneck{slowProcessor, 628 * ms}},
		"starved, and far behind":     {delays{sync: 300 * ms, processor: 400 * ms, behind: time.Minute}, bottleneck{slowProcessor, time.Minute}},
		"slow network":                {delays{sync: ms, processor: 2 * ms, behind: 300 * ms}, bottleneck{slowBehind, 300 * ms}},
		"slow store":                  {delays{sync: ms, apply: 90 * ms}, bottleneck{slowApply, 90 * ms}},
	} {
		if got := c.bottleneck(); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
