package provision

import (
	"context"
	"time"

	"muster/provision/base/meter"
	"muster/provision/internal/engine"
)

// metered returns a context in which long passes on the workstation are reported.
func metered(ctx context.Context, o Options) context.Context {
	reporter := o.withDefaults().Reporter
	return meter.With(ctx, func(text string) {
		reporter.Report(engine.Event{Time: time.Now(), Kind: engine.Progress, Step: "snapshot", Text: text})
	})
}

// onlyProgress is the reporter for work before an operation, whose steps are of no interest.
type onlyProgress struct{ next engine.Reporter }

// Report implements engine.Reporter.
func (r onlyProgress) Report(e engine.Event) {
	if e.Kind == engine.Progress {
		r.next.Report(e)
	}
}
