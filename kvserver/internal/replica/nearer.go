package replica

import (
	"context"
	"time"

	"muster/kvserver/internal/replica/peerpb"
)

const (
	// A leader hands over to a voter that reaches a quorum nearerFactor times as fast, if its own round trip is at least
	// farFromQuorum. A shorter one can be the wait for a busy processor.
	nearerFactor  = 3
	farFromQuorum = 5 * time.Millisecond
	// farTimeouts is for how many election timeouts that must hold. After a member has failed, the others find out at different times.
	farTimeouts = 5
)

// leadershipPeriod is a term, as long as the members stay the same.
type leadershipPeriod struct{ term, membership uint64 }

// nearestOf returns the voter that should lead instead of a leader with this round trip to a quorum.
func nearestOf(others peerSpeeds, own time.Duration) (nearest peerSpeed) {
	for _, peer := range others.peers {
		there := time.Duration(peer.GetToQuorum())
		muchNearer := there > 0 && own >= farFromQuorum && nearerFactor*there <= own
		if muchNearer && !peer.GetSuspect() && (!nearest.tells() || peer.GetToQuorum() < nearest.GetToQuorum()) {
			nearest = peer
		}
	}
	return nearest
}

// nearerVoter returns the voter to which this member should hand over now because of its distance, or none.
func (h *handover) nearerVoter() peerSpeed {
	own := h.roundTrips.toQuorum()
	nearest := nearestOf(h.survey.speeds(), own)
	// A new leader would send a snapshot from its beginning, and the transfer can itself lengthen the round trips.
	if h.leadership.current() != h.Member() || h.leadsAsNearest() || !nearest.tells() || h.transport.MemberCatchesUp() {
		h.farSince = time.Time{}
		return peerSpeed{}
	}
	if h.farSince.IsZero() {
		h.farSince = time.Now()
	}
	lasts := time.Since(h.farSince) >= farTimeouts*h.config.ElectionTimeout
	gains := time.Duration(nearest.GetToQuorum()+nearest.GetDelay()) < own // its disk can cost more than its place saves
	if !lasts || !gains {
		return peerSpeed{}
	}
	return nearest
}

// transferToNearer first tells the successor why it is to lead.
func (h *handover) transferToNearer(ctx context.Context, successor peerSpeed) {
	asking, cancel := context.WithTimeout(ctx, h.config.ElectionTimeout)
	defer cancel()
	conn, err := h.MemberConn(asking, successor.member)
	if err != nil {
		return
	}
	request := &peerpb.SuccessionRequest{Origin: h.Member(), NearerThanLeaderOf: h.currentRaft().CurrentTerm()}
	if _, err := peerpb.NewPeerClient(conn).Succession(asking, request); err == nil {
		h.transfer(ctx, successor, bottleneck{slowDistance, h.roundTrips.toQuorum()})
	}
}

// chosenAsNearer records that the leader of a term hands over to this member because of its distance.
func (h *handover) chosenAsNearer(term uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.nearest = leadershipPeriod{term + 1, h.machine.Membership().Index()}
	h.nearBelow = max(farFromQuorum, 2*h.roundTrips.toQuorum())
}

// leadsAsNearest ends a series of transfers after the first one. On a narrow link the traffic of a leader lengthens its
// own round trips, so every leader would find another member nearer. One that has stayed near as the leader is no such
// case, and can hand over when its route changes.
func (h *handover) leadsAsNearest() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.nearest != (leadershipPeriod{h.currentRaft().CurrentTerm(), h.machine.Membership().Index()}) {
		return false
	}
	_, since := h.leadership.currentSince()
	latest, answered := h.survey.speeds().toQuorum(func(p peerSpeed) time.Duration { return p.roundTrip })
	if answered && latest < h.nearBelow && time.Since(since) >= farTimeouts*h.config.ElectionTimeout {
		h.nearest = leadershipPeriod{}
		return false
	}
	return true
}

// advertisedRoundTrip is this member's round trip to a quorum, or 0 if it is not to become the leader because of that.
// A member that is slow only while it leads would otherwise get back each leadership that it hands over.
func (h *handover) advertisedRoundTrip() time.Duration {
	shortest, answered := h.survey.speeds().toQuorum(func(p peerSpeed) time.Duration { return h.roundTrips.to(p.member) })
	if !answered || h.sinceLast() < longestHandoverPause {
		return 0
	}
	return max(shortest, 1)
}
