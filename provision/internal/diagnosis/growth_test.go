package diagnosis

import (
	"strings"
	"testing"
)

func TestCompactionIsAdvisedOnlyForOldVersions(t *testing.T) {
	for _, c := range []struct {
		largest  *Consumer
		begins   string
		compacts bool
	}{
		{&Consumer{LiveBytes: 800, StoreOldPercent: 3}, "live keys", false},
		{&Consumer{LiveBytes: 300, StoreOldPercent: 60}, "60% of the data", true},
		{nil, "if old versions", true},
	} {
		d := diagnosis{Observation: Observation{Largest: c.largest}, hosts: []host{{Host: Host{Member: Member{InUse: 850, Quota: 1000, Revision: 7}}}}}
		d.quotaAlmostFull()
		if remedy := d.found[0].Remedy; !strings.HasPrefix(remedy, c.begins) || strings.Contains(remedy, "compact 7") != c.compacts {
			t.Errorf("%+v: %s", c.largest, remedy)
		}
	}
}
