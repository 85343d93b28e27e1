package doctor

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
)

const (
	// etcd's own, config.go.
	defaultHeartbeat = 100
	defaultElection  = 1000
	maxElection      = 50_000
	// sickFactor is how many times slower than the others a host must be to count as the cause.
	sickFactor = 5
)

// inForce are the timeouts that the inventory asks for.
func inForce(r *engine.Run) Timeouts {
	t := Timeouts{Heartbeat: defaultHeartbeat, Election: defaultElection}
	for _, h := range r.Hosts {
		if ms, err := strconv.Atoi(h.Server.Flags["heartbeat-interval"]); err == nil {
			t.Heartbeat = ms
		}
		if ms, err := strconv.Atoi(h.Server.Flags["election-timeout"]); err == nil {
			t.Election = ms
		}
	}
	return t
}

// judgeTimeouts leaves out a host that is much slower than the others. Timeouts that suit it would
// lengthen every later failover.
func (d *doctor) judgeTimeouts() {
	t := &d.report.Timeouts
	t.Sync, t.RoundTrip = usualSync(d.report.Hosts), slowestTrip(d.report.Pairs, "")
	if host, others := slowestHost(d.report.Pairs); host != "" && t.RoundTrip > sickFactor*others && t.RoundTrip > time.Duration(min(t.Heartbeat, t.Election/10))*time.Millisecond {
		d.find(diagnosis.SlowNetwork, host, fmt.Sprintf("a round trip to this host takes up to %v, and %v between the others", round(t.RoundTrip), round(others)),
			"check the load and the network of "+host+"; if it is at a distant site on purpose, see Network in docs/sizing.md")
		t.RoundTrip = others
	}
	d.propose()
}

// usualSync is the slowest fsync of the disks that are about as fast as the best one.
func usualSync(hosts []HostCheck) (usual time.Duration) {
	var all []time.Duration
	for _, h := range hosts {
		if h.Sync.P99 > 0 {
			all = append(all, h.Sync.P99)
		}
	}
	for _, took := range all {
		if took <= max(diagnosis.SyncTarget, sickFactor*slices.Min(all)) {
			usual = max(usual, took)
		}
	}
	return usual
}

func slowestTrip(pairs []PairCheck, without string) (slowest time.Duration) {
	for _, p := range pairs {
		if p.From != p.To && p.From != without && p.To != without {
			slowest = max(slowest, p.Trip.Median)
		}
	}
	return slowest
}

// slowestHost returns the host without which the network is fastest, and the slowest round trip
// between the others. With fewer than three hosts there is none.
func slowestHost(pairs []PairCheck) (host string, others time.Duration) {
	for _, p := range pairs {
		if trip := slowestTrip(pairs, p.To); trip > 0 && (host == "" || trip < others) {
			host, others = p.To, trip
		}
	}
	return host, others
}

// propose works out timeouts from what was measured. etcd's tuning guide wants
// a heartbeat of about the slowest round trip, at most one and a half of it,
// and an election timeout of at least ten round trips; a member that flushes
// slowly answers late, too. Nothing shorter than etcd's defaults is proposed.
func (d *doctor) propose() {
	t := &d.report.Timeouts
	trip, flush := float64(t.RoundTrip)/float64(time.Millisecond), float64(t.Sync)/float64(time.Millisecond)
	t.ProposedHeartbeat = max(defaultHeartbeat, upTo(1.5*trip, 10))
	t.ProposedElection = min(maxElection, max(defaultElection, 10*t.ProposedHeartbeat, upTo(10*(trip+flush), 100)))
	if float64(t.Heartbeat) < trip || float64(t.Election) < 10*(trip+flush) {
		d.find(diagnosis.ShortTimeouts, "cluster", fmt.Sprintf("a heartbeat interval of %d ms and an election timeout of %d ms are too short for a round-trip time of %v and an fsync time of %v", t.Heartbeat, t.Election, round(t.RoundTrip), round(t.Sync)),
			fmt.Sprintf("add under server: flags: {heartbeat-interval: %q, election-timeout: %q}", strconv.Itoa(t.ProposedHeartbeat), strconv.Itoa(t.ProposedElection)))
	}
}

// upTo rounds up to a multiple.
func upTo(ms float64, multiple int) int {
	n := int(ms / float64(multiple))
	if float64(n*multiple) < ms {
		n++
	}
	return n * multiple
}
