package replica

import (
	"slices"
	"time"

	"muster/kvserver/internal/replica/internal/timing"
)

const (
	// A member is slow from a score of slowScore until the score is 0 again. Each round of the survey
	// changes the score by one, so a short delay changes nothing.
	slowScore, highestScore = 6, 20
	// stallScore is added instead for a delay of an election timeout. It must be below slowScore; see verdict.
	stallScore = 3
)

// verdict says whether this member is much slower than a quorum of the others.
//
// A member with any score tells the others, who then do not count on it. It becomes slow only in a
// later round. Of several members, the last one to tell therefore knows of the rest, and a quorum always remains.
type verdict struct {
	score int
	slow  bool
	// own is the bottleneck of the last round in which the member was slower.
	own bottleneck
	// faster is the best successor, if the member was slower in this round.
	faster peerSpeed
}

func (v verdict) next(own bottleneck, others peerSpeeds, electionTimeout time.Duration) verdict {
	if _, ok := others.bestOfQuorum(func(p peerSpeed) bool { return !p.GetSuspect() }); !ok {
		// A starved member misses answers by its own fault.
		if v.score > stallScore && slices.ContainsFunc(others.peers, func(p peerSpeed) bool { return p.late }) {
			return verdict{score: v.score - stallScore, slow: v.slow, own: v.own}
		}
		return verdict{}
	}
	faster, ok := others.bestOfQuorum(func(p peerSpeed) bool {
		return !p.GetSuspect() && time.Duration(p.GetDelay()) < own.delay/muchSlower
	})
	if !ok || own.delay < slowStep {
		return verdict{score: max(0, v.score-1), slow: v.slow && v.score > 1, own: v.own}
	}
	score := v.score + 1
	if own.delay >= electionTimeout {
		score = v.score + stallScore
	}
	return verdict{min(score, highestScore), v.slow || score >= slowScore, own, faster}
}

// Slow reports whether this member has been much slower than a quorum of the others for some time.
// That is never true for a majority.
func (r *Replica) Slow() bool { return r.survey.verdict().slow }

// Starved reports whether this member keeps waiting for a processor, and not mainly for its disk.
func (r *Replica) Starved() bool {
	return starved(&r.survey.starvation.Operations, &r.log.Writes, time.Now())
}

func starved(waits, syncs *timing.Operations, now time.Time) bool {
	return delays{sync: sustained(syncs, now), processor: wakeUps * sustained(waits, now)}.starved()
}
