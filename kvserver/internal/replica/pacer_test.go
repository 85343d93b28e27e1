package replica

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

// pacerAt returns a pacer whose leader has nothing to sync.
func pacerAt(roundTrip time.Duration) *pacer {
	return newPacer(func() time.Duration { return roundTrip }, func() bool { return false })
}

func TestPacerKnowsSlowDisks(t *testing.T) {
	for name, test := range map[string]struct {
		commit, roundTrip time.Duration
		slow              bool
	}{
		"fast disks":              {commit: 2 * time.Millisecond, roundTrip: time.Millisecond},
		"slow disks":              {commit: 700 * time.Millisecond, roundTrip: time.Millisecond, slow: true},
		"members far apart":       {commit: 310 * time.Millisecond, roundTrip: 300 * time.Millisecond},
		"before the first probes": {commit: 700 * time.Millisecond, slow: true},
	} {
		p := pacerAt(test.roundTrip)
		p.applied(1, test.commit)
		if p.slow != test.slow {
			t.Errorf("%s: slow is %v, want %v", name, p.slow, test.slow)
		}
	}
}

// TestWhenABatchBegins runs on the clock of synctest.
func TestWhenABatchBegins(t *testing.T) {
	for name, test := range map[string]struct {
		commit, roundTrip time.Duration // of the last batch
		clients           int           // in the last batch
		uncommitted       bool          // another batch is in the log
		syncing           bool          // and the leader has not synced it
		requests, bytes   int           // in the queue
		want              time.Duration
	}{
		"a single client":                {commit: ms, clients: 1, requests: 1},
		"all clients are back":           {commit: ms, clients: 5, requests: 5},
		"some clients are missing":       {commit: ms, clients: 5, requests: 4, want: 2 * ms},
		"the wait is bounded":            {commit: 20 * ms, clients: 5, requests: 4, want: longestGather},
		"slow disks are worth more":      {commit: 400 * ms, clients: 5, requests: 4, want: 20 * ms},
		"one batch at a time":            {commit: ms, clients: 1, uncommitted: true, requests: 2, want: never},
		"many requests do not wait":      {commit: ms, clients: 500, uncommitted: true, requests: fullRequests},
		"large requests do not wait":     {commit: ms, clients: 5, uncommitted: true, requests: 1, bytes: fullBytes},
		"slow disks get only one batch":  {commit: time.Second, clients: 1, uncommitted: true, requests: fullRequests, want: never},
		"distant members get two":        {commit: 55 * ms, roundTrip: 50 * ms, clients: 5, uncommitted: true, requests: 1},
		"but not during the sync":        {commit: 55 * ms, roundTrip: 50 * ms, uncommitted: true, syncing: true, requests: 1, want: never},
		"distant members with slow disk": {commit: time.Second, roundTrip: 50 * ms, clients: 1, uncommitted: true, requests: 1, want: never},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), never)
			defer cancel()
			p, nothing := pacerAt(test.roundTrip), func() []proposal { return nil }
			p.syncing = func() bool { return test.syncing }
			if test.uncommitted {
				p.begin(ctx, nothing)
			}
			p.credit, p.until = mostCredit, time.Now()
			p.applied(test.clients, test.commit)
			p.queued(test.requests, test.bytes)
			began := time.Now()
			if p.begin(ctx, nothing); time.Since(began) != test.want {
				t.Errorf("%s: the batch begins after %v, want %v", name, time.Since(began), test.want)
			}
		})
	}
}

func TestWaitingBatchBeginsWhenTheLastOneEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, nothing := pacerAt(0), func() []proposal { return nil }
		p.begin(t.Context(), nothing)
		began := time.Now()
		time.AfterFunc(time.Second, p.end)
		if p.begin(t.Context(), nothing); time.Since(began) != time.Second {
			t.Errorf("the batch begins after %v", time.Since(began))
		}
	})
}

func TestPacerWaitsOnlyForClientsThatReturn(t *testing.T) {
	const commit, batches = 5 * ms, 1000
	random := rand.New(rand.NewPCG(1, 2))
	for name, test := range map[string]struct {
		clients     int
		think       func() time.Duration
		least, most int // batches that wait
	}{
		"clients that write again at once": {4, func() time.Duration { return ms/2 + time.Duration(random.Int64N(int64(ms))) }, 950, batches},
		"a pair now and then":              {2, func() time.Duration { return 50 * ms }, 0, 0},
		"50 writes a second":               {50, func() time.Duration { return time.Duration(random.ExpFloat64() * 1e9) }, 0, 5},
		"500 writes a second":              {500, func() time.Duration { return time.Duration(random.ExpFloat64() * 1e9) }, 0, 100},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, waits := newProposer(&proposer{pacer: pacerAt(0)}), 0
			write := func() { _ = p.add(proposal{}) }
			for i := range test.clients {
				time.AfterFunc(test.think()+time.Duration(i%2)*ms, write)
			}
			for range batches {
				for p.empty() {
					<-p.wake
				}
				began := time.Now()
				batch := p.pacer.begin(t.Context(), p.take)
				if time.Since(began) > 0 {
					waits++
				}
				<-time.After(commit)
				p.pacer.committed()
				p.pacer.applied(len(batch), commit)
				p.pacer.end()
				for range batch {
					time.AfterFunc(test.think(), write)
				}
			}
			if waits < test.least || waits > test.most {
				t.Errorf("%s: %d of %d batches have waited, want %d to %d", name, waits, batches, test.least, test.most)
			}
		})
	}
}

// A follower applies beside the leader, and its client can be back first.
func TestLoneClientOfAFollowerNeverWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newProposer(&proposer{pacer: pacerAt(0)})
		_ = p.add(proposal{})
		for i := range 100 {
			began := time.Now()
			if p.pacer.begin(t.Context(), p.take); time.Since(began) > 0 {
				t.Fatalf("batch %d waits for %v", i, time.Since(began))
			}
			<-time.After(ms)
			p.pacer.committed()
			backFirst := i%10 == 9
			if backFirst {
				_ = p.add(proposal{})
			}
			p.pacer.applied(1, ms)
			p.pacer.end()
			if !backFirst {
				_ = p.add(proposal{})
			}
		}
	})
}

func TestQuietLeaderCompressesOnlyLargeBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := pacerAt(0)
		for _, c := range []struct {
			batches int
			rest    time.Duration
			want    bool
		}{{1, time.Hour, true}, {30, 20 * time.Millisecond, false}, {2, 0, false}, {30, time.Millisecond, true}} {
			for range c.batches {
				<-time.After(c.rest)
				p.begin(t.Context(), func() []proposal { return nil })
				p.applied(1, time.Millisecond)
				p.end()
			}
			if got := p.worthCompressing(8000); got != c.want || !p.worthCompressing(1<<20) {
				t.Errorf("after %d batches with rests of %v: a Pod is compressed: %v", c.batches, c.rest, got)
			}
		}
	})
}
