package diagnosis

import (
	"strings"
	"testing"

	"muster/pki"
	"muster/provision/base/reading"
	"muster/provision/onhost/diskroom"
)

func TestWarningsOfDisksAndKeys(t *testing.T) {
	const gib = 1 << 30
	pressure := func(free int64) HostEnvironment {
		disk := diskroom.Disk{Mount: "/", Size: 100 * gib, Free: free * gib}
		return HostEnvironment{Pressure: []Pressure{{Disk: disk, EvictsBelow: 15 * gib, Kept: []string{"2 GiB that were moved aside"}}}}
	}
	room := func(free int64) HostEnvironment {
		return HostEnvironment{SnapshotRoom: &SnapshotRoom{Room: diskroom.Room{Free: free * gib, Floor: 20 * gib}, Dir: "/var/backups"}}
	}
	for name, c := range map[string]struct {
		around HostEnvironment
		copies []pki.Copy
		want   string
	}{
		"far from an eviction": {around: pressure(20)},
		"close to it":          {around: pressure(17), want: "evicts pods below 15 GiB; muster keeps there 2 GiB that were moved aside"},
		"room for two":         {around: room(22)},
		"room for one":         {around: room(21), want: "/var/backups has no room for the scheduled snapshots"},
		"a restricted key":     {copies: []pki.Copy{{Path: "clients/monitoring/prometheus.crt"}}},
		"a key for all data":   {copies: []pki.Copy{{Path: "clients/prometheus.crt", OpensData: true}}, want: "can read and delete all data"},
	} {
		found := Of(after(1, func(s *scenario) {
			s.Exports, s.machines[0].around, s.machines[0].answer.View.DBInUse = reading.Value(c.copies), c.around, gib
		}))
		if c.want == "" && len(found) > 0 || c.want != "" && (len(found) != 1 || !strings.Contains(found[0].What, c.want)) {
			t.Errorf("%s: %+v", name, found)
		}
	}
}
