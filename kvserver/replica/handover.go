package replica

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"muster/kvserver/replica/internal/raftconfig"
)

// handover moves leadership away from a member that holds the cluster up.
type handover struct {
	*Replica
}

func (h *handover) run(ctx context.Context) {
	for tick(ctx, h.untilNextCheck()) {
		if h.leadership.current() == h.Member() && h.stalled() {
			h.abdicate(ctx)
		}
	}
}

// untilNextCheck ends when the pending write would count as stalled.
func (h *handover) untilNextCheck() time.Duration {
	if left := h.config.ElectionTimeout - h.log.Stalled(time.Now()); left > 0 {
		return min(left, h.survey.interval())
	}
	return h.survey.interval()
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
	if !ok || err != nil || !h.stalled() {
		return
	}
	err = h.transport.TimeoutNow(raftconfig.ServerID(successor.member), at.Encode(), timeoutNow(h.Member()), &raft.TimeoutNowResponse{})
	h.announce(successor, bottleneck{slowDisk, pending}, err)
	h.leadership.changeOr(ctx, h.config.ElectionTimeout)
}

// announce comes after the handover, because the log may be on the slow disk.
func (h *handover) announce(successor peerSpeed, own bottleneck, err error) {
	logger := h.logger.With("to", ID(successor.member), "reason", own.reason, "delay", own.delay, "delay-there", time.Duration(successor.GetDelay()))
	if err != nil {
		logger.Warn("cannot hand leadership to a faster member", "error", err)
		return
	}
	h.config.Metrics.Handovers.WithLabelValues(string(own.reason)).Inc()
	logger.Warn("handed leadership to a faster member")
}
