package diagnosis

import (
	"strings"
	"testing"

	"muster/provision/base/reading"
)

func TestCompactionIsAdvisedOnlyForOldVersions(t *testing.T) {
	for _, c := range []struct {
		largest  Reading[Consumer]
		begins   string
		compacts bool
	}{
		{reading.Value(Consumer{LiveBytes: 800, StoreOldPercent: 3}), "live keys", false},
		{reading.Value(Consumer{LiveBytes: 300, StoreOldPercent: 60}), "60% of the data", true},
		{Reading[Consumer]{}, "if old versions", true},
	} {
		found := Of(after(1, func(s *scenario) {
			s.Largest, s.machines[0].answer.View.DBInUse, s.machines[0].answer.View.Quota = c.largest, 850, 1000
		}))
		if remedy := found[0].Remedy; !strings.HasPrefix(remedy, c.begins) || strings.Contains(remedy, "compact 100") != c.compacts {
			t.Errorf("%+v: %s", c.largest, remedy)
		}
	}
}
