package diagnosis

import (
	"strings"
	"testing"

	"muster/pki"
	"muster/provision/onhost/diskroom"
)

func TestWarningsOfDisksAndKeys(t *testing.T) {
	const gib = 1 << 30
	pressure := func(free int64) Surroundings {
		disk := diskroom.Disk{Mount: "/", Size: 100 * gib, Free: free * gib}
		return Surroundings{Pressure: []Pressure{{Disk: disk, EvictsBelow: 15 * gib, Kept: []string{"2 GiB that were moved aside"}}}}
	}
	room := func(free int64) Surroundings {
		return Surroundings{SnapshotRoom: &SnapshotRoom{Room: diskroom.Room{Free: free * gib, Floor: 20 * gib}, Dir: "/var/backups"}}
	}
	for name, c := range map[string]struct {
		around Surroundings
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
		hosts := []Host{{Name: "a", Surroundings: c.around, Member: Member{InUse: gib}}}
		d := newDiagnosis(Observation{Hosts: hosts, Workstation: Workstation{Copies: c.copies}})
		d.diskPressure()
		d.snapshotRoom()
		d.handedOutKeys()
		if c.want == "" && len(d.found) > 0 || c.want != "" && (len(d.found) != 1 || !strings.Contains(d.found[0].What, c.want)) {
			t.Errorf("%s: %+v", name, d.found)
		}
	}
}
