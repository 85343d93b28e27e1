package replica

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/metrics"
	"muster/kvserver/internal/replica/internal/compressed"
	"muster/kvserver/internal/store/machine"
)

const (
	// maxBatchBytes closes a batch; a single larger request travels alone.
	maxBatchBytes = 1 << 20
	// maxQueueBytes bounds what waits for the log; past it a request is
	// refused at once, as etcd refuses when it falls behind.
	maxQueueBytes = 256 << 20
	// nearBatches is how many batches near members have under way; see pacer and window.
	nearBatches = 2
	// idleRetry is how long a batch waits for a leader before it is tried again. A
	// leadership change ends the wait earlier.
	idleRetry = 50 * time.Millisecond
	// MaxRequestBytes bounds one encoded request. raft-wal writes entries above
	// 64 MiB but does not read them, and a member that has one never starts again;
	// the peer protocol's messages end there, too (maxPeerMessage). The rest is for
	// what is put around a request.
	MaxRequestBytes = 63 << 20
)

// ErrRequestTooLarge is returned for a request above MaxRequestBytes.
var ErrRequestTooLarge = errors.New("the request is too large for the raft log")

// errNotLeader is returned when it is certain that nothing was appended.
var errNotLeader = errors.New("this member is not the leader")

// unknownOutcome is what became of a request that was sent in term and may or
// may not be in the log. It can be in no entry of another term; see termFence.
type unknownOutcome struct {
	term uint64
	error
}

// proposal is one encoded request that waits to be appended to the log.
type proposal struct {
	// abandoned is closed when nobody waits for the outcome any more.
	abandoned <-chan struct{}
	request   []byte
	origin    uint64
	// onlyTerm, unless 0, is the term in which this member must lead for the
	// request to be appended: it is neither forwarded nor kept for the next
	// leader.
	onlyTerm uint64
	// settled reports the outcome: nil for a commit, errNotLeader if the request was
	// certainly not appended, or an unknownOutcome. Requests of this member's own
	// clients that were not appended are not reported but sent to the next leader,
	// unless onlyTerm is set.
	settled func(err error)
}

// proposer collects requests into batches and sends them to the leader: to the local
// raft if this member is the leader, otherwise over the peer port.
type proposer struct {
	self        uint64
	raft        func() *raft.Raft
	leadership  *leadership
	forwarder   *forwarder
	roundTrips  *roundTrips
	metrics     *metrics.Replica
	pacer       *pacer
	compress    bool
	revocations *revocations

	mu    sync.Mutex
	queue []proposal
	bytes int
	wake  chan struct{}
}

func newProposer(p *proposer) *proposer {
	p.wake = make(chan struct{}, 1)
	return p
}

// add queues requests, all or none, or returns ErrTooManyRequests or
// ErrRequestTooLarge. All requests of this member's clients, and those that
// other members forward, come through here.
func (p *proposer) add(items ...proposal) error {
	size := 0
	for _, item := range items {
		if len(item.request) > MaxRequestBytes {
			return ErrRequestTooLarge
		}
		size += len(item.request)
	}
	p.mu.Lock()
	if p.bytes+size > maxQueueBytes {
		p.mu.Unlock()
		return ErrTooManyRequests
	}
	p.queue = append(p.queue, items...)
	p.bytes += size
	p.pacer.queued(len(p.queue), p.bytes)
	p.mu.Unlock()
	p.wakeUp()
	return nil
}

func (p *proposer) wakeUp() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// requeue puts items that were certainly not appended back to the front.
func (p *proposer) requeue(items []proposal) {
	p.mu.Lock()
	p.queue = append(items[:len(items):len(items)], p.queue...)
	for _, item := range items {
		p.bytes += len(item.request)
	}
	p.pacer.queued(len(p.queue), p.bytes)
	p.mu.Unlock()
	p.wakeUp()
}

// take removes the next batch from the queue. Requests that nobody waits for
// any more are dropped: they were certainly not appended.
func (p *proposer) take() []proposal {
	p.mu.Lock()
	defer p.mu.Unlock()
	var batch []proposal
	size := 0
	for len(p.queue) > 0 {
		item := p.queue[0]
		if len(batch) > 0 && size+len(item.request) > maxBatchBytes {
			break
		}
		p.queue[0] = proposal{}
		p.queue = p.queue[1:]
		p.bytes -= len(item.request)
		select {
		case <-item.abandoned:
			continue
		default:
		}
		batch = append(batch, item)
		size += len(item.request)
	}
	p.pacer.queued(len(p.queue), p.bytes)
	return batch
}

func (p *proposer) empty() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.queue) == 0
}

// run sends batches until ctx ends and those on their way have settled.
func (p *proposer) run(ctx context.Context) {
	defer p.forwarder.running.Wait()
	var senders sync.WaitGroup
	defer senders.Wait()
	forwards := newWindow(nearBatches)
	for ctx.Err() == nil {
		for p.empty() {
			select {
			case <-p.wake:
			case <-ctx.Done():
				return
			}
		}
		leader := p.leadership.current()
		if leader == 0 {
			p.rejectForwarded()
			p.leadership.changeOr(ctx, idleRetry)
			continue
		}
		if leader == p.self {
			batch := p.pacer.begin(ctx, p.take)
			senders.Go(func() { p.append(ctx, batch); p.pacer.end() })
			continue
		}
		leave := forwards.enter(ctx, p.roundTrips.to(leader)+p.roundTrips.toQuorum())
		if p.leadership.current() != leader { // the window has opened because the leader was lost
			leave()
			continue
		}
		batch := p.take()
		senders.Go(func() { p.forward(ctx, leader, batch); leave() })
	}
}

// rejectForwarded rejects forwarded requests while there is no leader.
func (p *proposer) rejectForwarded() {
	p.mu.Lock()
	own, foreign := split(p.queue, p.self)
	p.queue = own
	for _, item := range foreign {
		p.bytes -= len(item.request)
	}
	p.pacer.queued(len(p.queue), p.bytes)
	p.mu.Unlock()
	settle(foreign, errNotLeader)
}

// append puts the batch into this member's raft log.
func (p *proposer) append(ctx context.Context, batch []proposal) {
	if p.leadership.current() != p.self { // the batch has waited for the pacer
		p.notAppended(ctx, batch)
		return
	}
	term := p.raft().CurrentTerm()
	batch = keepTerm(batch, term)
	if len(batch) == 0 {
		return
	}
	requests := make([][]byte, len(batch))
	for i, item := range batch {
		requests[i] = item.request
	}
	p.metrics.BatchRequests.Observe(float64(len(requests)))
	payload := machine.EncodeBatch(p.self, requests)
	if p.compress && p.pacer.worthCompressing(len(payload)) {
		payload = compressed.Batch(payload)
	}
	began, revoking := time.Now(), p.revocations.begin(requests)
	future := p.raft().ApplyLog(entryFor(term, payload), 0)
	err := p.awaitCommit(ctx, future)
	var index uint64
	if err == nil {
		index = future.Index()
	}
	p.revocations.end(revoking, index)
	switch {
	case err == nil:
		p.pacer.applied(len(batch), time.Since(began))
		settle(batch, nil)
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout), errors.Is(err, errOtherTerm):
		p.notAppended(ctx, batch)
	default:
		// Lost leadership with the entry in the log: it may yet commit.
		settle(batch, unknownOutcome{term, err})
	}
}

// awaitCommit also ends soon after this member has lost its leadership. raft does not notice that while it waits
// for the disk, and the next requests must go to the new leader.
func (p *proposer) awaitCommit(ctx context.Context, future raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- future.Error() }()
	for {
		var deposed <-chan time.Time
		leader, changed := p.leadership.watch()
		if leader != p.self && leader != 0 {
			deposed = time.After(idleRetry)
		}
		select {
		case err := <-done:
			return err
		case <-changed:
		case <-deposed:
			return raft.ErrLeadershipLost
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// notAppended queues requests of this member's clients again once there may be a
// leader, and tells other members that theirs were not appended.
func (p *proposer) notAppended(ctx context.Context, batch []proposal) {
	own, foreign := split(batch, p.self)
	settle(foreign, errNotLeader)
	p.leadership.changeOr(ctx, idleRetry)
	p.requeue(own)
}

func (p proposal) settle(err error) {
	if p.settled != nil {
		p.settled(err)
	}
}

// settle reports the same outcome for all requests of the batch.
func settle(batch []proposal, err error) {
	for _, item := range batch {
		item.settle(err)
	}
}

// keepTerm rejects requests that are only for another term.
func keepTerm(batch []proposal, term uint64) []proposal {
	kept := batch[:0:len(batch)]
	for _, item := range batch {
		if item.onlyTerm == 0 || item.onlyTerm == term {
			kept = append(kept, item)
		} else {
			item.settle(errNotLeader)
		}
	}
	return kept
}

// split separates requests that can be sent to another leader from those that must
// be rejected when this member is not the leader.
func split(batch []proposal, self uint64) (own, foreign []proposal) {
	for _, item := range batch {
		if item.origin == self && item.onlyTerm == 0 {
			own = append(own, item)
		} else {
			foreign = append(foreign, item)
		}
	}
	return own, foreign
}
