package progress

import (
	"muster/cmd/muster/internal/ui/paste"
	"muster/provision"
)

// WithAdvice returns a reporter that completes the commands in notes and warnings.
func WithAdvice(advice paste.Completer, next provision.Reporter) provision.Reporter {
	return adviceReporter{advice, next}
}

type adviceReporter struct {
	advice paste.Completer
	next   provision.Reporter
}

// Report implements engine.Reporter.
func (r adviceReporter) Report(e provision.Event) {
	if e.Kind == provision.EventNote || e.Kind == provision.EventWarning {
		e.Text = r.advice.Complete(e.Text)
	}
	r.next.Report(e)
}
