package replica

import (
	"context"
	"sync"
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
	// From this round trip on, the members are at different sites, and bandwidth may be short.
	remoteRoundTrip = 10 * time.Millisecond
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
// A single client never waits. If the network decides the time of a commit, a batch waits only for the leader's last sync.
// One goroutine calls begin.
type pacer struct {
	roundTrip func() time.Duration // to a quorum
	syncing   func() bool
	changed   chan struct{}

	mu              sync.Mutex
	requests, bytes int       // in the queue
	appended        int       // batches that are not committed yet
	began           time.Time // when the last of them was taken
	slow, distant   bool
	spacing         spacing
	// atCommit is how many requests were queued at the last commit. Later ones can be from its clients.
	atCommit int
	// The next batch waits until it has the expected number of requests, or until the time.
	expected int
	until    time.Time
	// The clients of the last batch are back if so many more requests arrive by the time.
	away   int
	backBy time.Time
	credit int
	rest   time.Duration // the mean before a batch
}

func newPacer(roundTrip func() time.Duration, syncing func() bool) *pacer {
	return &pacer{roundTrip: roundTrip, syncing: syncing, changed: make(chan struct{}, 1)}
}

// queued records the size of the queue.
func (p *pacer) queued(requests, bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.away > 0 && requests > p.requests && !time.Now().After(p.backBy) {
		p.away -= requests - p.requests
	}
	p.requests, p.bytes, p.atCommit = requests, bytes, min(p.atCommit, requests)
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
	if p.distant { // raft would wait for the sync in its main loop, and take no commit meanwhile
		return p.appended == 0 || p.appended < maxOpen && !p.syncing()
	}
	full := p.requests >= fullRequests || p.bytes >= fullBytes
	// Requests in two alternating batches would wait for two slow syncs each.
	hasRoom := p.appended == 0 || p.appended < nearBatches && time.Since(p.began) < slowCommit
	if full && !p.slow && hasRoom {
		return true
	}
	return p.appended == 0 && p.requests >= p.expected
}

// untilDue returns how long the next batch must wait. It returns false if the batch waits for another one to end.
func (p *pacer) untilDue() (time.Duration, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch complete := p.completeLocked(); {
	case complete && p.distant && p.appended > 0:
		return p.spacing.wait(p.roundTrip()), true
	case complete:
		return 0, true
	default:
		return time.Until(p.until), p.appended == 0
	}
}

// begin waits until the next batch is due, and returns what take returns then. Call end afterwards.
func (p *pacer) begin(ctx context.Context, take func() []proposal) []proposal {
	for ctx.Err() == nil {
		var due <-chan time.Time
		if wait, known := p.untilDue(); known && wait <= 0 {
			break
		} else if known {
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
	p.spacing.begin(p.roundTrip())
	p.mu.Unlock()
	return take()
}

// worthCompressing is false if disks and network have time to spare, so that compression would only delay the batch.
func (p *pacer) worthCompressing(bytes int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.rest < quietRest || bytes > plainBytes || p.roundTrip() >= remoteRoundTrip
}

// end is called when a batch is committed, or has failed.
func (p *pacer) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.appended--
	p.signal()
}

// committed is called before a batch is applied. The followers apply it at the same time, so its
// clients can be back before the leader has finished.
func (p *pacer) committed() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.atCommit = p.requests
}

// applied records the size of a batch, and how long it took.
func (p *pacer) applied(requests int, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.distant = took < slowRoundTrips*p.roundTrip()
	p.slow = took >= slowCommit && !p.distant
	gather := min(gatherFactor*took, longestGather)
	if p.slow {
		gather = min(took/slowGatherShare, longestSlowGather)
	}
	now, open := time.Now(), requests+p.atCommit
	switch rested := now.Sub(p.until) > 2*took+longestGather; {
	case rested:
		p.credit = 0
	case p.away <= 0 || open >= busyRequests:
		p.credit = min(p.credit+1, mostCredit)
	default:
		p.credit = max(p.credit-neededCredit, 0)
	}
	// A client that takes longer than a commit would not have waited for the next batch anyway.
	p.away, p.backBy = requests-(p.requests-p.atCommit), now.Add(min(took, gather))
	if p.credit < neededCredit {
		p.expected, p.until = 0, now
		return
	}
	p.expected, p.until = open, now.Add(gather)
}
