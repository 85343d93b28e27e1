package doctor

import (
	"fmt"
	"slices"
	"time"

	"muster/provision/internal/diagnosis"
)

// A leader is distant if it needs farTrip to reach a quorum, and another voter is nearerFactor times as fast.
// musterd hands its leadership over at the same values.
const farTrip, nearerFactor = 5 * time.Millisecond, 3

// quorumTrip is the round trip from a voter to a quorum; 0 if too few were measured.
func quorumTrip(pairs []PairCheck, voters []string, from string) time.Duration {
	var trips []time.Duration
	for _, to := range voters {
		// The load of a host only adds time, so the shortest of both ports and directions is the distance.
		var measured []time.Duration
		for _, p := range pairs {
			isBetween := p.From == from && p.To == to || p.From == to && p.To == from
			if isBetween && to != from && p.Trip.Median > 0 {
				measured = append(measured, p.Trip.Median)
			}
		}
		if len(measured) > 0 {
			trips = append(trips, slices.Min(measured))
		}
	}
	needed := len(voters) / 2 // beside itself
	if needed == 0 || len(trips) < needed {
		return 0
	}
	slices.Sort(trips)
	return trips[needed-1]
}

// nearerLeader returns the candidate that is nearest to a quorum, if the leader is distant. Otherwise it returns "".
func nearerLeader(pairs []PairCheck, voters []string, leader string, candidates []string) (nearer string) {
	far := quorumTrip(pairs, voters, leader)
	if far < farTrip {
		return ""
	}
	best := far / nearerFactor
	for _, c := range candidates {
		if trip := quorumTrip(pairs, voters, c); trip > 0 && trip < best {
			nearer, best = c, trip
		}
	}
	return nearer
}

// distantLeader is for etcd, which leaves the leadership wherever an election has put it.
func (d *doctor) distantLeader() {
	var voters, candidates []string
	var leader string
	for _, v := range d.status.Evidence.Voters() {
		h := d.status.Evidence.Of(v.Name)
		if voters = append(voters, v.Name); h.Serves() && h.AnsweredID() != "" {
			candidates = append(candidates, v.Name)
		}
		leadsAsEtcd := func(m diagnosis.Metrics) bool { return m.Release == "" && m.Values[diagnosis.IsLeaderMetric] == 1 }
		if h.Serves() && h.Metrics.Is(leadsAsEtcd) {
			leader = v.Name
		}
	}
	pairs := d.report.Pairs
	nearer := nearerLeader(pairs, voters, leader, candidates)
	if nearer == "" {
		return
	}
	move := diagnosis.Command{Verb: diagnosis.Ctl, Args: "-- move-leader " + d.status.Evidence.Of(nearer).AnsweredID()}
	d.report.Warnings = append(d.report.Warnings, diagnosis.Finding{
		Code: diagnosis.DistantLeader, Where: leader, Warning: true, Next: move,
		What: fmt.Sprintf("the leader is far from the other members: each write waits %v for its round trip to a quorum, "+
			"and %s would need %v", round(quorumTrip(pairs, voters, leader)), nearer, round(quorumTrip(pairs, voters, nearer))),
		Remedy: fmt.Sprintf("to make %s the leader, run %s", nearer, move),
	})
}
