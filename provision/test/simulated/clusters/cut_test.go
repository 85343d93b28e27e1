package clusters

import (
	"sync/atomic"
	"testing"

	"muster/provision/internal/engine"
)

// point is a change of a run: number count of a step. If host is set, only the changes of that host
// count, which matters where hosts take the step at once. go test -v lists the changes of each step.
type point struct {
	step  string
	count int
	host  string
}

// cutAt returns a reporter that calls cut when a run reports the change.
func cutAt(t *testing.T, at point, cut func()) engine.Reporter {
	events := &recorder{t: t}
	var seen atomic.Int64
	return reporterFunc(func(e engine.Event) {
		events.Report(e)
		counts := e.Kind == engine.Changed && e.Step == at.step && (at.host == "" || e.Host == at.host)
		if counts && seen.Add(1) == int64(at.count) {
			t.Logf("cut at %v: %s", at, e.Text)
			cut()
		}
	})
}
