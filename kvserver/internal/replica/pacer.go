package replica

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// A batch of fullRequests or fullBytes gains little from more requests.
	fullRequests, fullBytes = 64, 256 << 10
	// After a commit the next batch waits for requests up to gatherFactor times as long as the
	// commit took, and at most for longestGather.
	gatherFactor  = 2
	longestGather = 5 * time.Millisecond
	// After a slow commit it waits up to one slowGatherShare of it, and at most for longestSlowGather.
	slowCommit        = 100 * time.Millisecond
	slowGatherShare   = 20
	longestSlowGather = 50 * time.Millisecond
	// The network, and not the disks, decides the time of a commit if a round trip takes at least
	// distantRoundTrip, and the commit less than slowRoundTrips of them.
	distantRoundTrip = 10 * time.Millisecond
	slowRoundTrips   = 4
	// A commit earns one credit if its clients are back at once, or if busyRequests are open. Any other
	// costs neededCredit, because independent clients look like returning ones up to half of the time.
	neededCredit, mostCredit = 4, 12
	busyRequests             = 16
	// The leader is quiet if it has been idle for quietRest before each of the last restSamples batches, on average.
	// One long rest does not show that.
	quietRest, countedRest = 5 * time.Millisecond, 20 * time.Millisecond
	restSamples            = 16
	// plainBytes is the largest batch that a quiet leader does not compress.
	plainBytes = 32 << 10
)

// pacer decides when the leader appends the next batch. A batch costs every member a sync and
// several messages, however many requests it has. The leader therefore appends one batch at a time.
// It waits a moment for the clients of the last one, but only while those of recent batches have come back.
// A single client never waits.
type pacer struct {
	roundTrip atomic.Int64  // the longest one to another member
	turn      chan struct{} // holds one element while a sender waits in begin
	changed   chan struct{}

	mu              sync.Mutex
	requests, bytes int       // in the queue
	appended        int       // batches that are not committed yet
	began           time.Time // when the last of them was taken
	slow, distant   bool
	// The next batch waits until it has the expected number of requests, or until the time.
	expected int
	until    time.Time
	// The clients of the last batch are back if so many more requests arrive by the time.
	away   int
	backBy time.Time
	credit int
	rest   time.Duration // the mean before a batch
}

func newPacer() *pacer { return &pacer{turn: make(chan struct{}, 1), changed: make(chan struct{}, 1)} }

// queued records the size of the queue.
func (p *pacer) queued(requests, bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.away > 0 && requests > p.requests && !time.Now().After(p.backBy) {
		p.away -= requests - p.requests
	}
	p.requests, p.bytes = requests, bytes
	if p.completeLocked() {
		p.signal()
	}
}

func (p *pacer) signal() {
	select {
	case p.changed <- struct{}{}:
	default:
	}
}

// completeLocked reports whether the next batch need not wait for more requests.
func (p *pacer) completeLocked() bool {
	full := p.requests >= fullRequests || p.bytes >= fullBytes
	// Requests in two alternating batches would wait for two slow syncs each.
	if full && !p.slow && (p.appended == 0 || time.Since(p.began) < slowCommit) {
		return true
	}
	return p.distant || p.appended == 0 && p.requests >= p.expected
}

// begin waits until the next batch is due, and returns what take returns then. Call end afterwards.
func (p *pacer) begin(ctx context.Context, take func() []proposal) []proposal {
	p.turn <- struct{}{} // its holder ends with ctx
	defer func() { <-p.turn }()
	for ctx.Err() == nil {
		p.mu.Lock()
		complete, idle, wait := p.completeLocked(), p.appended == 0, time.Until(p.until)
		p.mu.Unlock()
		if complete || idle && wait <= 0 {
			break
		}
		var due <-chan time.Time
		if idle {
			due = time.After(wait)
		}
		select {
		case <-p.changed:
		case <-due:
		case <-ctx.Done():
		}
	}
	p.mu.Lock()
	var rest time.Duration
	if p.appended == 0 {
		rest = min(max(time.Since(p.until), 0), countedRest)
	}
	p.rest += (rest - p.rest) / restSamples
	p.appended, p.began = p.appended+1, time.Now()
	p.mu.Unlock()
	return take()
}

// gathers reports whether batches wait for more requests at present.
func (p *pacer) gathers() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.credit >= neededCredit
}

// worthCompressing is false if disks and network have time to spare, so that compression would only delay the batch.
func (p *pacer) worthCompressing(bytes int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.rest < quietRest || bytes > plainBytes || p.distant
}

// end is called when a batch is committed, or has failed.
func (p *pacer) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.appended--
	p.signal()
}

// committed records the size of a batch, and how long its commit took. It reports whether another batch is about to follow.
func (p *pacer) committed(requests int, took time.Duration) (more bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	roundTrip := time.Duration(p.roundTrip.Load())
	p.distant = roundTrip >= distantRoundTrip && took < slowRoundTrips*roundTrip
	p.slow = took >= slowCommit && !p.distant
	gather := min(gatherFactor*took, longestGather)
	if p.slow {
		gather = min(took/slowGatherShare, longestSlowGather)
	}
	now, open := time.Now(), requests+p.requests
	switch rested := now.Sub(p.until) > 2*took+longestGather; {
	case rested:
		p.credit = 0
	case p.away <= 0 || open >= busyRequests:
		p.credit = min(p.credit+1, mostCredit)
	default:
		p.credit = max(p.credit-neededCredit, 0)
	}
	// A client that takes longer than a commit would not have waited for the next batch anyway.
	p.away, p.backBy = requests, now.Add(min(took, gather))
	if p.credit < neededCredit {
		p.expected, p.until = 0, now
		return p.requests > 0
	}
	p.expected, p.until = open, now.Add(gather)
	return true
}
