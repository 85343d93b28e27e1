package verify

import (
	"testing"
	"time"

	"muster/provision"
	"muster/provision/archive"
	"muster/provision/inventory"
)

func TestGapFailsWithinTheReach(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2026, 1, n, 0, 0, 0, 0, time.UTC) }
	for newest, want := range map[int]bool{4: true, 10: true, 11: false} {
		state := &provision.ArchivedState{Time: day(newest), Spans: []archive.Span{
			{From: day(1), To: day(2), Index: 5, Broken: true}, {From: day(3), To: day(newest), Index: 9},
		}}
		if err := (Request{State: state}).gap(&inventory.Cluster{}); (err != nil) != want {
			t.Errorf("on day %d: %v", newest, err)
		}
	}
}
