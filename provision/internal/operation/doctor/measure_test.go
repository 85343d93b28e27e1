package doctor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/onhost/probe"
)

func TestTimeoutsAreProposed(t *testing.T) {
	for _, test := range []struct {
		name       string
		in         Timeouts
		heartbeat  int
		election   int
		isAFinding bool
	}{
		{"one rack", Timeouts{Heartbeat: 100, Election: 1000, RoundTrip: 200 * time.Microsecond, Sync: 2 * time.Millisecond}, 100, 1000, false},
		{"slow disks", Timeouts{Heartbeat: 100, Election: 1000, RoundTrip: time.Millisecond, Sync: 150 * time.Millisecond}, 100, 1600, true},
		{"an ocean", Timeouts{Heartbeat: 100, Election: 1000, RoundTrip: 130 * time.Millisecond, Sync: 2 * time.Millisecond}, 200, 2000, true},
		{"an ocean, known", Timeouts{Heartbeat: 200, Election: 2000, RoundTrip: 130 * time.Millisecond, Sync: 2 * time.Millisecond}, 200, 2000, false},
		{"beyond etcd's limit", Timeouts{Heartbeat: 100, Election: 1000, RoundTrip: 9 * time.Second}, 13500, 50000, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			d := &doctor{report: Report{Timeouts: test.in}}
			d.propose()
			got := d.report.Timeouts
			if got.ProposedHeartbeat != test.heartbeat || got.ProposedElection != test.election || (len(d.report.Findings) > 0) != test.isAFinding {
				t.Errorf("proposed %d and %d, found %+v", got.ProposedHeartbeat, got.ProposedElection, d.report.Findings)
			}
		})
	}
}

func TestDiskJustAboveTheLimit(t *testing.T) {
	d := &doctor{}
	d.disk("a", "/data", probe.Sync{P99: 10320 * time.Microsecond})
	if found := d.report.Findings; len(found) != 1 || !strings.Contains(found[0].What, "takes 10.4ms at the 99th percentile, more than 10ms") {
		t.Errorf("found %+v", found)
	}
}

// network returns a doctor that has measured the hosts a, b and c.
func network(trip func(route string) probe.Trip, syncs ...int) *doctor {
	d := &doctor{report: Report{Timeouts: Timeouts{Heartbeat: 100, Election: 1000}}}
	for _, route := range []string{"ab", "ac", "ba", "bc", "ca", "cb"} {
		d.report.Pairs = append(d.report.Pairs, PairCheck{From: route[:1], To: route[1:], Trip: trip(route)})
	}
	for i, took := range syncs {
		h := HostCheck{Name: "abc"[i : i+1], Sync: probe.Sync{P99: time.Duration(took) * time.Millisecond, Hangs: took == 0}}
		d.report.Hosts = append(d.report.Hosts, h)
		d.disk(h.Name, "/data", h.Sync)
	}
	return d
}

func TestTheSickHostIsBlamed(t *testing.T) {
	for name, test := range map[string]struct {
		slow, lossy string
		syncs       []int
		want        string
		election    int
	}{
		"healthy":            {syncs: []int{1, 2, 9}, election: 1000},
		"one slow disk":      {syncs: []int{2, 1080, 3}, want: "b slow-disk", election: 1000},
		"a disk hangs":       {syncs: []int{2, 2, 0}, want: "c disk-hangs", election: 1000},
		"all disks slow":     {syncs: []int{120, 150, 130}, want: "a slow-disk, b slow-disk, c slow-disk, cluster short-timeouts", election: 1600},
		"one slow host":      {slow: "ac ca bc cb", want: "c slow-network", election: 1000},
		"three sites":        {slow: "ab ba ac ca bc cb", want: "cluster short-timeouts", election: 3000},
		"loss to one host":   {lossy: "ab cb", want: "b packets-lost", election: 1000},
		"loss from one host": {lossy: "ca cb", want: "c packets-lost", election: 1000},
		"loss on one route":  {lossy: "ca", want: "c -> a packets-lost", election: 1000},
		"loss everywhere":    {lossy: "ab bc ca", want: "cluster packets-lost", election: 1000},
	} {
		d := network(func(route string) probe.Trip {
			trip := probe.Trip{Median: time.Millisecond, Data: probe.Delivered}
			if strings.Contains(test.slow, route) {
				trip.Median *= 200
			}
			if strings.Contains(test.lossy, route) {
				trip.Data = probe.Lost
			}
			return trip
		}, test.syncs...)
		d.lostPackets()
		d.judgeTimeouts()
		var found []string
		for _, f := range d.report.Findings {
			found = append(found, f.Where+" "+string(f.Code))
		}
		if got := strings.Join(found, ", "); got != test.want || d.report.Timeouts.ProposedElection != test.election {
			t.Errorf("%s: found %q with %+v, want %q and %d ms", name, got, d.report.Timeouts, test.want, test.election)
		}
	}
}

func TestPacketLossIsNoClosedPort(t *testing.T) {
	d := network(func(route string) probe.Trip {
		if strings.Contains(route, "c") {
			return probe.Trip{Median: time.Millisecond, LostPercent: 20}
		}
		return probe.Trip{Median: time.Millisecond, Data: probe.Delivered}
	})
	pairs := d.report.Pairs
	d.report.Pairs, d.measured = nil, &Mesh{Hosts: map[string]probe.Measured{"a": {}, "b": {}, "c": {}}}
	for _, p := range pairs {
		d.pair(p, &engine.Host{})
	}
	d.packetLoss()
	found := slices.Concat(d.report.Findings, d.report.Warnings)
	if len(found) != 1 || found[0].Code != diagnosis.LossyNetwork || found[0].Where != "c" || !strings.Contains(found[0].What, "20%") {
		t.Errorf("found %+v", found)
	}
}
