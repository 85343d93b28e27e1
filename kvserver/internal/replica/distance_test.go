package replica

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"muster/kvserver/internal/metrics"
	"muster/kvserver/internal/replica/peerpb"
	"muster/kvserver/test/support/wait"
)

const ms = time.Millisecond

func TestRoundTripIsTheShortestRecentOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r roundTrips
		for _, step := range []struct {
			name              string
			after, took, want time.Duration
		}{
			{"the first answer includes the handshake", 0, 90 * ms, 90 * ms},
			{"a shorter one counts at once", time.Second, 30 * ms, 30 * ms},
			{"a busy processor does not count", roundTripPeriod, 200 * ms, 30 * ms},
			{"a longer route does, in the end", roundTripPeriod, 60 * ms, 60 * ms},
			{"a near member", time.Second, ms / 2, 0},
		} {
			<-time.After(step.after)
			if r.observe(1, step.took); r.to(1) != step.want || r.to(2) != 0 {
				t.Errorf("%s: %v, want %v", step.name, r.to(1), step.want)
			}
		}
	})
}

// A client wants to begin an exchange every 100 µs, for a second.
func TestHowManyExchangesOverlap(t *testing.T) {
	for name, test := range map[string]struct {
		network, took time.Duration
		least, most   int // exchanges that begin
	}{
		"near members":                    {0, 10 * ms, 200, 202},
		"distant members":                 {40 * ms, 41 * ms, 200, 212},
		"distant members with slow disks": {2 * ms, 100 * ms, 48, 52},
		"no answers":                      {40 * ms, time.Hour, maxOpen, maxOpen},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			w, begun := newWindow(2), 0
			for leave := w.enter(ctx, test.network); ctx.Err() == nil; leave = w.enter(ctx, test.network) {
				begun++
				defer time.AfterFunc(test.took, leave).Stop()
				<-time.After(100 * time.Microsecond)
			}
			if begun < test.least || begun > test.most {
				t.Errorf("%s: %d exchanges, want %d to %d", name, begun, test.least, test.most)
			}
		})
	}
}

func TestFewExchangesAtADistanceDoNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, began := newWindow(1), time.Now()
		for range overlapping {
			w.enter(t.Context(), 30*ms)
		}
		if time.Since(began) > 0 {
			t.Errorf("the last exchange begins after %v", time.Since(began))
		}
	})
}

func TestWhichVoterIsNearer(t *testing.T) {
	peer := func(member uint64, toQuorum time.Duration, suspect bool) peerSpeed {
		return peerSpeed{member: member, TermResponse: &peerpb.TermResponse{Delay: 1, ToQuorum: int64(toQuorum), Suspect: suspect}}
	}
	for name, test := range map[string]struct {
		own   time.Duration
		peers []peerSpeed
		want  uint64
	}{
		"the leader is at the far site":  {300 * ms, []peerSpeed{peer(2, 2*ms, false), peer(3, 1, false)}, 3},
		"three sites":                    {30 * ms, []peerSpeed{peer(2, 20*ms, false), peer(3, 20*ms, false)}, 0},
		"zones of one site":              {2 * ms, []peerSpeed{peer(2, 1, false), peer(3, 1, false)}, 0},
		"the nearest member is slow":     {30 * ms, []peerSpeed{peer(2, 1, true), peer(3, 2*ms, false)}, 3},
		"members that do not want to":    {30 * ms, []peerSpeed{peer(2, 0, false), peer(3, 0, false)}, 0},
		"members that have not answered": {30 * ms, []peerSpeed{{member: 2}, {member: 3}}, 0},
	} {
		if got := nearestOf(peerSpeeds{peers: test.peers, quorum: 2}, test.own).member; got != test.want {
			t.Errorf("%s: member %d, want %d", name, got, test.want)
		}
	}
}

// moveAway delays everything between one member and the others.
func (c *testCluster) moveAway(far int, roundTrip time.Duration) {
	id := c.members[far].config.Self.ID
	for i, m := range c.members {
		m.gate.delay(func(from uint64) time.Duration {
			if i == far || from == id {
				return roundTrip
			}
			return 0
		})
	}
}

func TestFarLeaderHandsOverOnce(t *testing.T) {
	t.Parallel()
	const far = 0
	counted := metrics.NewReplica(nil)
	c := newCluster(t, 3, func(config *Config) { config.HandOverWhenSlow, config.ElectionTimeout = true, time.Second })
	c.members[far].config.Metrics = counted
	c.moveAway(far, 60*ms)
	c.found()
	handedOver := func() bool { return testutil.ToFloat64(counted.Handovers.WithLabelValues("distance")) > 0 }
	wait.Eventually(t, "the far member as the leader", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		return handedOver() || c.members[c.leader()].MoveLeader(ctx, c.members[far].Member()) == nil
	})
	wait.Eventually(t, "a near leader", func() bool { return handedOver() && c.leader() != far })
	successor := c.leader()
	c.moveAway(successor, 60*ms) // as its own traffic would on a narrow link
	chosen := c.members[successor]
	wait.Eventually(t, "the time after which a near leader is free to go", func() bool {
		return time.Since(chosen.Status().LeaderSince) > (farTimeouts+1)*chosen.config.ElectionTimeout
	})
	if !chosen.handover.leadsAsNearest() {
		t.Error("a successor that is far as soon as it leads would hand over again")
	}
	c.moveAway(far, 60*ms)
	wait.Eventually(t, "a near successor to be free to follow a later change of the routes", func() bool {
		return !chosen.handover.leadsAsNearest()
	})
	if told := c.members[far].handover.advertisedRoundTrip(); told != 0 {
		t.Errorf("the member that has handed over is a candidate, with %v", told)
	}
}
