package progress

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/usage"
	"muster/provision"
)

// eventLog writes the events of a command as JSON lines for other programs,
// independently of --output.
type eventLog struct {
	command string // "muster apply"
	closer  io.Closer

	mu  sync.Mutex
	enc *json.Encoder
}

// The additional kinds of lines. Programs read them: do not rename.
const (
	eventBegin provision.EventKind = "begin" // the command begins
	eventEnd   provision.EventKind = "end"   // it has ended
)

// eventLine is the form of one line.
type eventLine struct {
	jsonEvent
	Command string `json:"command"`
	// Failed and Error are set in the last line if the command failed.
	Failed bool   `json:"failed,omitempty"`
	Error  string `json:"error,omitempty"`
}

// OpenEvents opens the file of --events, if it has a name. If that is standard output, all other
// output goes to standard error.
func (d *Display) OpenEvents(file, command string) error {
	if file == "" {
		return nil
	}
	d.events = &eventLog{command: command}
	out := d.io.Out
	switch {
	case file == standardOutput && d.io.Format == output.JSON:
		return usage.Error(errors.New("--events - and --output json cannot both write to standard output"),
			"write the events to a file: --events FILE")
	case file == standardOutput:
		d.io.Out = d.io.Err
	default:
		f, err := os.OpenFile(file, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		if err != nil {
			return fmt.Errorf("open the events file: %w", err)
		}
		out, d.events.closer = f, f
	}
	d.events.enc = json.NewEncoder(out)
	d.events.write(eventLine{Kind: eventBegin})
	return nil
}

// standardOutput stands for standard output in --events.
const standardOutput = "-"

func (e *eventLog) write(line eventLine) {
	line.Command = e.command
	if line.Time.IsZero() {
		line.Time = time.Now()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	_ = e.enc.Encode(line) // the reader may have exited
}

// CloseEvents writes the last line of --events, with the error of the command, and closes the file.
func (d *Display) CloseEvents(err error) {
	e := d.events
	if e == nil || e.enc == nil {
		return
	}
	line := eventLine{Kind: eventEnd}
	if err != nil {
		line.Failed, line.Error = true, err.Error()
	}
	e.write(line)
	if e.closer != nil {
		_ = e.closer.Close()
	}
}

// WithEvents returns a reporter that passes events to r and to --events.
func (d *Display) WithEvents(r Reporter) provision.Reporter {
	if d.events == nil {
		if r == nil {
			return nil
		}
		return r
	}
	return eventsReporter{events: d.events, next: r}
}

type eventsReporter struct {
	events *eventLog
	next   provision.Reporter // may be nil
}

// Report implements engine.Reporter.
func (t eventsReporter) Report(e provision.Event) {
	t.events.write(eventLine{jsonEvent: jsonEventOf(e)})
	if t.next != nil {
		t.next.Report(e)
	}
}

// jsonEvent is the form of one line. The last line of an operation has kind
// "result" or "error".
type jsonEvent struct {
	Time    time.Time           `json:"time"`
	Kind    provision.EventKind `json:"kind"`
	Cluster string              `json:"cluster,omitempty"` // when there are several
	Step    string              `json:"step"`
	Host    string              `json:"host,omitempty"`
	Text    string              `json:"text,omitempty"`
	// Problem marks a warning that repeats a problem of status.
	Problem bool `json:"problem,omitempty"`
}

func jsonEventOf(e provision.Event) jsonEvent {
	return jsonEvent{Time: e.Time, Kind: e.Kind, Cluster: e.Cluster, Step: e.Step, Host: e.Host, Text: e.Text, Problem: e.Problem}
}
