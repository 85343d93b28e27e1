package clusters

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/provision"
)

func TestRunawayResourceIsNamed(t *testing.T) {
	t.Parallel()
	const widgets = "/registry/example.com/widgets/"
	l := newLab(t, 1)
	l.load("quota: 1MiB\nlimitGrowth: true\n")
	l.mustApply()
	for i := range 5 {
		l.put(0, fmt.Sprint(widgets, i), strings.Repeat("v", 195_000))
	}
	names := func(f provision.Finding) bool { return f.Code == "growth-limited" && strings.Contains(f.What, widgets) }
	if s := l.status(); !s.Healthy || !slices.ContainsFunc(s.Findings, names) {
		t.Errorf("status: %+v", s)
	}
	err := provision.Top(l.context(), l.cluster, l.opts, provision.TopOptions{Window: time.Millisecond, Emit: func(u *provision.Usage) error {
		if len(u.GrowthLimits) != 1 || u.GrowthLimits[0].Resource != widgets {
			t.Errorf("top: %v", u.GrowthLimits)
		}
		return nil
	}})
	if err != nil {
		t.Fatal(err)
	}
}
