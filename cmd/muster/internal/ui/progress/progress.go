// Package progress shows the events of an operation: as a live display, as plain lines or as JSON.
package progress

import (
	"context"
	"io"
	"log/slog"

	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/provision"
)

// Display makes the reporters of one command line.
type Display struct {
	// Brief is set by a command that prints its plan, which has the single files.
	Brief bool
	// Log cancels Brief if it prints messages of the level info.
	Log *slog.Logger

	io     *terminal.Streams
	events *eventLog // nil without --events
}

// NewDisplay returns a Display that writes to the streams.
func NewDisplay(streams *terminal.Streams) *Display { return &Display{io: streams} }

// Reporter shows the progress of an operation until Stop.
type Reporter interface {
	provision.Reporter
	Stop(ok bool)
}

// Start returns a live line per host on a terminal, and otherwise the reporter of Lines.
func (d *Display) Start(hosts []string) Reporter {
	if d.io.Live() {
		columns, _ := terminal.Size(d.io.Err)
		return newLiveReporter(d.io.RawErr(), d.io.Wrap, columns, hosts, d.io.ColorsOn(d.io.Err))
	}
	return d.Lines(d.io.Err)
}

// Lines returns a reporter that does not disturb a prompt: JSON lines on standard output,
// or plain lines on w.
func (d *Display) Lines(w io.Writer) Reporter {
	if d.io.Format == output.JSON {
		return Func(func(e provision.Event) { _ = d.io.Print.Notice(jsonEventOf(e), nil) })
	}
	return &plainReporter{out: w, brief: d.Brief && !d.Log.Enabled(context.Background(), slog.LevelInfo)}
}

// Func is a reporter that needs no stop.
type Func func(provision.Event)

// Report implements engine.Reporter.
func (f Func) Report(e provision.Event) { f(e) }

// Stop does nothing.
func (Func) Stop(bool) {}

// Plain returns a reporter that writes plain lines on w, also with --output json.
func Plain(w io.Writer) Reporter { return &plainReporter{out: w} }

// Only is Plain for some events.
func Only(w io.Writer, wanted func(provision.Event) bool) Reporter {
	plain := &plainReporter{out: w}
	return Func(func(e provision.Event) {
		if wanted(e) {
			plain.Report(e)
		}
	})
}

// IsTrouble reports whether an event is a warning or a failure.
func IsTrouble(e provision.Event) bool {
	return e.Kind == provision.EventWarning || e.Kind == provision.EventFailed
}

// InCluster returns a reporter that adds the name of a cluster to the events.
func InCluster(name string, next provision.Reporter) provision.Reporter { return inCluster{name, next} }

type inCluster struct {
	name string
	next provision.Reporter
}

// Report implements engine.Reporter.
func (r inCluster) Report(e provision.Event) {
	e.Cluster = r.name
	r.next.Report(e)
}
