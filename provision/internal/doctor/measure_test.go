package doctor

import (
	"testing"
	"time"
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
