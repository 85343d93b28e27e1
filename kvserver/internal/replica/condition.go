package replica

import (
	"cmp"
	"slices"
	"time"

	"muster/kvserver/internal/metrics"
	"muster/kvserver/internal/replica/internal/raftconfig"
	"muster/kvserver/internal/replica/internal/timing"
	"muster/kvserver/report"
)

// Condition returns all fields but Started and SlowPeriods. It waits for neither disk nor raft.
func (r *Replica) Condition() report.Condition {
	status, now := r.Status(), time.Now()
	c := report.Condition{
		Member: metrics.ID(r.Member()), Cluster: metrics.ID(r.Cluster()), Now: now,
		DiskPending: r.diskPending(now), LeaderChanges: r.leadership.changesSince(now.Add(-24 * time.Hour)),
	}
	latest := timing.Kept
	if r.Slow() { // the syncs from before would hide a disk that has just become slow
		latest = speedSamples
	}
	c.Sync, c.SyncSamples = r.log.Writes.Median(latest, now.Add(-time.Minute))
	c.ProcessorWait = wakeUps * r.survey.starvation.Mean()
	if status.Leader != 0 {
		c.Leader = metrics.ID(status.Leader)
	}
	if status.Leader != r.Member() {
		return c
	}
	for _, member := range r.others() {
		peer := report.PeerCondition{Member: metrics.ID(member)}
		follower, known := r.transport.Follower(status.Term, raftconfig.ServerID(member))
		if known {
			peer.SinceContact = time.Since(follower.Contact)
		}
		if known && follower.Confirmed != 0 && follower.Confirmed < status.Committed {
			peer.BehindEntries, peer.Behind = status.Committed-follower.Confirmed, r.survey.commits.Behind(follower.Confirmed, now)
		}
		c.Peers = append(c.Peers, peer)
	}
	return c
}

// slowStep is the duration from which a sync, or another member, can be the cause of a slow request.
// A healthy disk under load is always busy, but with shorter syncs.
const slowStep = 50 * time.Millisecond

// ExplainDelay returns what has held requests up since began, and for report.SlowPeer the member.
func (r *Replica) ExplainDelay(began time.Time) (cause report.SlowCause, peer string) {
	now := time.Now()
	half, applying := now.Sub(began)/2, r.progress.applies.Dominate(longApply, began, now)
	switch {
	case r.log.Writes.Dominate(slowStep, began, now), applying && r.disk.Stalled(now) > half:
		return report.SlowOwnDisk, ""
	case r.leadership.interruptedSince(began):
		return report.SlowNoLeader, ""
	case applying:
		return report.SlowLargeRequest, ""
	}
	// A member that lacks processor time measures long round trips, too.
	least := max(slowStep, half/4, 2*r.survey.bottleneck(atWorst).delay)
	if needed, ok := slowestNeeded(r.survey.speeds(), r.leadership.current()); ok && needed.wait() >= least {
		return report.SlowPeer, metrics.ID(needed.member)
	}
	return report.SlowUnknown, ""
}

// wait returns how long a write waits for the member.
func (p peerSpeed) wait() time.Duration {
	if p.TermResponse == nil {
		return time.Hour
	}
	return p.roundTrip + time.Duration(p.GetDelay())
}

// slowestNeeded returns the slowest of the other voters that a write has to wait for: the leader,
// and the fastest quorum.
func slowestNeeded(others peerSpeeds, leader uint64) (slowest peerSpeed, ok bool) {
	byWait := func(a, b peerSpeed) int { return cmp.Compare(a.wait(), b.wait()) }
	for i, peer := range slices.SortedFunc(slices.Values(others.peers), byWait) {
		if i+1 < others.quorum || peer.member == leader {
			slowest, ok = peer, true
		}
	}
	return slowest, ok
}
