package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/onhost/probe"
)

// judgeMeasurements reports what the hosts have measured of each other and of their disks.
func (d *doctor) judgeMeasurements() {
	for i, h := range d.run.Hosts {
		if err := d.measured.Failed[h.Name]; err != nil {
			d.report.Hosts[i].Sync.Error = err.Error()
			d.findError(diagnosis.NotChecked, h.Name, "cannot measure the disk and the network, so their state is unknown: ", err)
		}
		m, ok := d.measured.Hosts[h.Name]
		if !ok {
			continue
		}
		d.report.Hosts[i].Sync = m.Sync
		d.disk(h.Name, h.Want.Member.DataDir, m.Sync)
		for _, to := range d.run.Hosts {
			if to == h && len(d.run.Hosts) > 1 {
				continue
			}
			peer, client := Ports(to)
			d.pair(PairCheck{From: h.Name, To: to.Name, Port: "peer", Address: peer, Trip: m.Trips[peer]}, to)
			d.pair(PairCheck{From: h.Name, To: to.Name, Port: "client", Address: client, Trip: m.Trips[client]}, to)
		}
	}
	d.lostPackets()
	d.packetLoss()
	d.distantLeader()
	d.report.Timeouts = inForce(d.run.Run)
	d.judgeTimeouts()
}

func (d *doctor) disk(host, dir string, s probe.Sync) {
	slow, isSlow := diagnosis.SlowFsync(host, dir, s.P99, " at the 99th percentile")
	switch {
	case d.diagnosed(host, diagnosis.DiskHangs):
	case s.Hangs:
		d.add(diagnosis.HangingDisk(host, dir, s.Error))
	case s.Error != "":
		d.find(diagnosis.NotChecked, host, "cannot measure the disk, so its speed is unknown: "+s.Error, "")
	case isSlow && !d.diagnosed(host, diagnosis.SlowDisk):
		d.add(slow)
	}
}

func (d *doctor) pair(p PairCheck, to *engine.Host) {
	d.report.Pairs = append(d.report.Pairs, p)
	_, probed := d.measured.Hosts[p.To]
	// The probe leaves the ports to a member that waits for its start.
	listens := probed && (!to.Facts.Unit.Running() || len(to.Facts.Unit.MainPIDs) > 0)
	switch where := p.From + " -> " + p.To; {
	case p.Trip.Data != "" || p.Trip.LostPercent > 0 || !listens:
	case p.Trip.Error == "":
		d.warn(diagnosis.NotChecked, where, fmt.Sprintf("the %s port of %s accepts connections, but it is unknown whether data arrives", p.Port, p.To),
			"run muster doctor again when the member answers")
	case p.Port != "peer" || !d.diagnosed(where, diagnosis.PortClosed):
		d.find(diagnosis.PortClosed, where, fmt.Sprintf("the %s port of %s cannot be reached from %s: %s", p.Port, p.To, p.From, p.Trip.Error),
			diagnosis.OpenPort(p.To, p.Address))
	}
}

// routesWith returns the routes with a fault, and the hosts that all of them have in common.
func (d *doctor) routesWith(hasFault func(probe.Trip) bool) (routes, common []string) {
	for _, p := range d.report.Pairs {
		if !hasFault(p.Trip) {
			continue
		}
		if routes == nil {
			common = slices.Compact([]string{p.From, p.To})
		}
		routes = slices.Compact(append(routes, p.From+" -> "+p.To))
		common = slices.DeleteFunc(common, func(host string) bool { return host != p.From && host != p.To })
	}
	return routes, common
}

// packetLoss also finds the loss where no members run yet, whose connections status would read.
func (d *doctor) packetLoss() {
	routes, common := d.routesWith(func(t probe.Trip) bool { return t.LostPercent > 0 })
	if routes == nil || len(d.status.Findings.With(diagnosis.LossyNetwork)) > 0 {
		return
	}
	worst := slices.MaxFunc(d.report.Pairs, func(a, b PairCheck) int { return a.Trip.LostPercent - b.Trip.LostPercent }).Trip.LostPercent
	measured := fmt.Sprintf("the ports are open, but up to %d%% of new connections lose a packet (%s)", worst, strings.Join(routes, ", "))
	d.add(diagnosis.PacketLossOn(common, measured))
}

// lostPackets reports all routes that lose large packets as one finding, about the host that they have in common.
func (d *doctor) lostPackets() {
	routes, common := d.routesWith(func(t probe.Trip) bool { return t.Data == probe.Lost })
	if routes == nil {
		return
	}
	where := diagnosis.Cluster
	if len(common) > 0 {
		where = strings.Join(common, " -> ")
	}
	d.find(diagnosis.PacketsLost, where, "the network loses large packets: connections open, but their data does not arrive ("+strings.Join(routes, ", ")+")",
		"compare the MTU of the hosts (ip link) with that of the switches and tunnels between them, and let ICMP through")
}

// round leaves what can be told from noise.
func round(d time.Duration) time.Duration {
	unit := 10 * time.Microsecond
	switch {
	case d > 10*time.Millisecond:
		unit = time.Millisecond
	case d > time.Millisecond:
		unit = 100 * time.Microsecond
	}
	// Up, so that a time just above a limit does not read as "10ms, more than 10ms".
	return (d + unit - 1).Truncate(unit)
}
