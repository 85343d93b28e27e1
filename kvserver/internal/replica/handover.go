package replica

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/base/periodic"
	"muster/kvserver/internal/replica/internal/raftconfig"
)

// handover moves leadership away from a member that holds the cluster up.
type handover struct {
	*Replica
	// The next transfer is at least pause after the last one. The pause grows, because the work of a
	// leader can itself be what makes a member slow.
	pause time.Duration
	// farSince is since when another voter has been nearer to a quorum; zero if none is.
	farSince time.Time

	mu   sync.Mutex
	last time.Time
	// nearest is where this member leads because its predecessor was far from a quorum.
	nearest leadershipPeriod
	// nearBelow is the round trip to a quorum below which it is still as near as it was then.
	nearBelow time.Duration
}

const (
	firstHandoverPause   = 10 // election timeouts
	longestHandoverPause = time.Hour
)

func (h *handover) run(ctx context.Context) {
	for tick(ctx, h.untilNextCheck()) {
		nearer := h.nearerVoter()
		mayTransfer := h.config.HandOverWhenSlow && h.sinceLast() > h.pause
		switch v := h.survey.verdict(); {
		case h.leadership.current() != h.Member():
		case h.waitsForDisk():
			h.abdicate(ctx)
		case mayTransfer && v.slow && v.faster.tells():
			h.transfer(ctx, v.faster, v.own)
		case mayTransfer && nearer.tells():
			h.transferToNearer(ctx, nearer)
		}
	}
}

// patienceLeft returns how much longer the pending write of the log may take.
func (h *handover) patienceLeft() time.Duration {
	return h.config.ElectionTimeout - h.log.Stalled(time.Now())
}

func (h *handover) waitsForDisk() bool { return h.patienceLeft() <= 0 || h.stalled() }

func (h *handover) untilNextCheck() time.Duration {
	usual := periodic.Until(h.config.ElectionTimeout / 5)
	if left := h.patienceLeft(); left > 0 {
		return min(left, usual)
	}
	return usual
}

func (h *handover) sinceLast() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Since(h.last)
}

func (h *handover) transfer(ctx context.Context, successor peerSpeed, own bottleneck) {
	at, err := h.locate(successor.member)
	if err != nil {
		return
	}
	if h.sinceLast() > 2*longestHandoverPause {
		h.pause = 0
	}
	h.mu.Lock()
	h.last = time.Now()
	h.mu.Unlock()
	h.pause = min(max(2*h.pause, firstHandoverPause*h.config.ElectionTimeout), longestHandoverPause)
	ctx, cancel := context.WithTimeout(ctx, 2*h.voteTimeout())
	defer cancel()
	err = h.members.transferTo(ctx, raft.Server{ID: raftconfig.ServerID(successor.member), Address: at.Encode()})
	// raft reports a timeout if this member needs longer than an election timeout to store the new term.
	if err != nil && h.leadership.current() == 0 {
		h.leadership.changeOr(ctx, h.config.ElectionTimeout)
	}
	if h.leadership.current() == successor.member {
		err = nil
	}
	h.announce(successor, own, err)
}

// abdicate tells a follower to start an election, if a quorum has faster disks. raft's own transfer
// runs in its main loop, which waits for the disk. The timers of the followers would take another
// election timeout, and begin again with each sync that ends.
func (h *handover) abdicate(ctx context.Context) {
	term := h.currentRaft().CurrentTerm()
	others := h.survey.askAll(ctx)
	pending := h.diskPending(time.Now())
	successor, ok := others.bestOfQuorum(func(p peerSpeed) bool {
		return p.GetTerm() == term && time.Duration(p.GetSync()) < pending/muchSlower
	})
	at, err := h.locate(successor.member)
	if !ok || err != nil || !h.waitsForDisk() {
		return
	}
	err = h.transport.TimeoutNow(raftconfig.ServerID(successor.member), at.Encode(), timeoutNow(h.Member()), &raft.TimeoutNowResponse{})
	h.announce(successor, bottleneck{slowDisk, pending}, err)
	h.leadership.changeOr(ctx, h.config.ElectionTimeout)
}

// announce comes after the handover, because the log may be on the slow disk.
func (h *handover) announce(successor peerSpeed, own bottleneck, err error) {
	there := time.Duration(successor.GetDelay())
	if own.reason == slowDistance {
		there = time.Duration(successor.GetToQuorum()).Truncate(time.Microsecond)
	}
	logger := h.logger.With("to", ID(successor.member), "reason", own.reason, "delay", own.delay, "delay-there", there)
	if err != nil {
		logger.Warn("cannot hand leadership to a faster member", "error", err)
		return
	}
	h.config.Metrics.Handovers.WithLabelValues(string(own.reason)).Inc()
	logger.Warn("handed leadership to a faster member")
}
