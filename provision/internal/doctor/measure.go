package doctor

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"muster/provision/engine"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/firewall"
	"muster/provision/mesh"
)

const (
	// etcd's own, config.go.
	defaultHeartbeat = 100
	defaultElection  = 1000
	maxElection      = 50_000
	// syncWarning is the 99th percentile that etcd's hardware guide asks for.
	syncWarning = 10 * time.Millisecond
)

// measure has the hosts measure each other and their disks.
func (d *doctor) measure(ctx context.Context) {
	d.report.Timeouts = inForce(d.run.Run)
	ctx, cancel := context.WithTimeout(ctx, measureLimit)
	defer cancel()
	measured := mesh.Measure(ctx, d.run.Run, d.run.Programs)
	for i, h := range d.run.Hosts {
		if err := measured.Failed[h.Name]; err != nil {
			d.findError(diagnosis.NotChecked, h.Name, "cannot measure the disk and the network: ", err)
		}
		m, ok := measured.Hosts[h.Name]
		if !ok {
			continue
		}
		d.report.Hosts[i].Sync = m.Sync
		d.disk(h, i)
		for _, to := range d.run.Hosts {
			if to == h && len(d.run.Hosts) > 1 {
				continue
			}
			peer, client := mesh.Ports(to)
			d.pair(PairCheck{From: h.Name, To: to.Name, Port: "peer", Address: peer, Trip: m.Trips[peer]}, measured)
			d.pair(PairCheck{From: h.Name, To: to.Name, Port: "client", Address: client, Trip: m.Trips[client]}, measured)
		}
	}
	d.propose()
}

func (d *doctor) disk(h *engine.Host, i int) {
	s := d.report.Hosts[i].Sync
	switch {
	case s.Error != "":
		d.find(diagnosis.NotChecked, h.Name, "cannot measure the disk: "+s.Error, "")
	case s.P99 > syncWarning:
		d.find(diagnosis.SlowDisk, h.Name, fmt.Sprintf("fsync on the disk of %s takes %v at the 99th percentile, more than %v", h.Want.Member.DataDir, round(s.P99), syncWarning), "put the data on a dedicated SSD (server.dataDir); every write waits for fsync")
	}
	d.report.Timeouts.Sync = max(d.report.Timeouts.Sync, s.P99)
}

func (d *doctor) pair(p PairCheck, measured *mesh.Mesh) {
	d.report.Pairs = append(d.report.Pairs, p)
	_, listens := measured.Hosts[p.To]
	for _, h := range d.run.Hosts {
		if h.Name == p.To && h.Facts.Unit.Running() && len(h.Facts.Unit.MainPIDs) == 0 {
			listens = false // the probe leaves the ports to a member that waits for its start
		}
	}
	switch {
	case p.Trip.Error == "":
		if p.From != p.To {
			d.report.Timeouts.RoundTrip = max(d.report.Timeouts.RoundTrip, p.Trip.Median)
		}
	case listens: // else the host itself is what is wrong
		d.find(diagnosis.PortClosed, p.From+" -> "+p.To, fmt.Sprintf("the %s port of %s cannot be reached from %s: %s", p.Port, p.To, p.From, p.Trip.Error),
			firewall.Remedy(p.To, p.Address))
	}
}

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

// round leaves what can be told from noise.
func round(d time.Duration) time.Duration {
	switch {
	case d > 10*time.Millisecond:
		return d.Round(time.Millisecond)
	case d > time.Millisecond:
		return d.Round(100 * time.Microsecond)
	}
	return d.Round(10 * time.Microsecond)
}
