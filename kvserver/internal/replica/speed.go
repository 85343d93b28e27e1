package replica

import (
	"slices"
	"time"

	"muster/kvserver/internal/replica/internal/timing"
	"muster/kvserver/internal/replica/peerpb"
)

const (
	// The present speed of a member follows from its latest speedSamples within speedWindow.
	speedSamples = 5
	speedWindow  = 10 * time.Second
	// muchSlower is the factor from which a member is slower than another one.
	muchSlower = 4
	// wakeUps is about how often a write waits for a processor on one member.
	wakeUps = 4
)

// slowReason is a label of metrics.
type slowReason string

const (
	slowDisk      slowReason = "disk"
	slowApply     slowReason = "apply"
	slowBehind    slowReason = "behind"
	slowProcessor slowReason = "processor"
	// slowDistance is only a reason to hand over: the member is far from a quorum.
	slowDistance slowReason = "distance"
)

// bottleneck is the slowest step of a write on this member.
type bottleneck struct {
	reason slowReason
	delay  time.Duration
}

// delays are what a write waits for on this member.
type delays struct{ sync, apply, processor, behind time.Duration }

// starved reports whether the waits for a processor explain the times of sync and apply, which include them.
func (d delays) starved() bool {
	return d.processor >= slowStep && max(d.sync, d.apply) < muchSlower*d.processor
}

func (d delays) bottleneck() bottleneck {
	work := max(d.sync, d.apply)
	own := bottleneck{slowDisk, max(work, d.processor, d.behind)}
	switch {
	case d.starved():
		own.reason = slowProcessor
	case d.behind > muchSlower*max(work, d.processor): // otherwise it is only the consequence
		own.reason = slowBehind
	case d.processor > work:
		own.reason = slowProcessor
	case d.apply > d.sync:
		own.reason = slowApply
	}
	return own
}

// sustained is the estimate by which a member judges itself: single slow operations do not count.
func sustained(operations *timing.Operations, now time.Time) time.Duration {
	median, samples := operations.Median(speedSamples, now.Add(-speedWindow))
	if samples <= speedSamples/2 {
		median = 0
	}
	return max(median, operations.Pending(now))
}

// atWorst is the estimate that a member gives the others: one slow operation shows at once.
func atWorst(operations *timing.Operations, now time.Time) time.Duration {
	median, _ := operations.Median(speedSamples, now.Add(-speedWindow))
	last, _ := operations.Median(1, now.Add(-speedWindow))
	return max(median, last, operations.Pending(now))
}

// peerSpeed is the answer of another voter.
type peerSpeed struct {
	*peerpb.TermResponse // nil without an answer
	member               uint64
	roundTrip            time.Duration
	late                 bool // no answer in time, but no refused connection either
}

// tells is false for a silent member.
func (p peerSpeed) tells() bool { return p.GetDelay() > 0 }

// peerSpeeds is one round of the survey.
type peerSpeeds struct {
	peers  []peerSpeed
	quorum int
}

// bestOfQuorum returns the fit voter with the longest log, if the fit ones are a quorum without this member.
func (s peerSpeeds) bestOfQuorum(fit func(peerSpeed) bool) (best peerSpeed, ok bool) {
	n := 0
	for _, peer := range s.peers {
		if peer.tells() && fit(peer) {
			if n++; peer.GetLogged() >= best.GetLogged() {
				best = peer
			}
		}
	}
	return best, n > 0 && n >= s.quorum
}

// quorumSync returns how long the fastest quorum takes for a sync, as far as that is known. own is
// the sync of this member, if it is to take part.
func (s peerSpeeds) quorumSync(own ...time.Duration) time.Duration {
	syncs := append([]time.Duration{0}, own...)
	for _, peer := range s.peers {
		if peer.TermResponse != nil {
			syncs = append(syncs, time.Duration(peer.GetSync()))
		}
	}
	slices.Sort(syncs)
	return syncs[min(s.quorum, len(syncs)-1)]
}

// toQuorum returns the round trip to the nearest quorum of this member and those that have answered, if they are one.
func (s peerSpeeds) toQuorum(roundTrip func(peerSpeed) time.Duration) (time.Duration, bool) {
	roundTrips := []time.Duration{0}
	for _, peer := range s.peers {
		if peer.TermResponse != nil {
			roundTrips = append(roundTrips, roundTrip(peer))
		}
	}
	if s.quorum == 0 || len(roundTrips) < s.quorum {
		return 0, false
	}
	slices.Sort(roundTrips)
	return roundTrips[s.quorum-1], true
}
