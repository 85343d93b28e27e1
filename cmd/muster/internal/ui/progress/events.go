package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"muster/cmd/muster/internal/usage"
	"muster/provision"
)

// events writes the events of a command as JSON lines for other programs,
// independently of --output.
type events struct {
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

// openEvents opens the output of --events. If that is standard output, all other
// output goes to standard error.
func (a *app) openEvents(command string) error {
	if a.eventsFile == "" {
		return nil
	}
	a.events = &events{command: command}
	out := a.out
	switch {
	case a.eventsFile == standardOutput && a.output == outputJSON:
		return usage.Error(errors.New("--events - and --output json cannot both write to standard output"), "write the events to a file: --events FILE")
	case a.eventsFile == standardOutput:
		a.out = a.err
	default:
		f, err := os.OpenFile(a.eventsFile, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		if err != nil {
			return fmt.Errorf("open the events file: %w", err)
		}
		out, a.events.closer = f, f
	}
	a.events.enc = json.NewEncoder(out)
	a.events.write(eventLine{Kind: eventBegin})
	return nil
}

// standardOutput stands for standard output in --events.
const standardOutput = "-"

func (e *events) write(line eventLine) {
	line.Command = e.command
	if line.Time.IsZero() {
		line.Time = time.Now()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	_ = e.enc.Encode(line) // the reader may have exited
}

// end writes the last line and closes the file.
func (e *events) end(err error) {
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

// reporter returns a reporter that passes events to r and to --events.
func (a *app) reporter(r reporter) provision.Reporter {
	if a.events == nil {
		if r == nil {
			return nil
		}
		return r
	}
	return eventsReporter{events: a.events, next: r}
}

type eventsReporter struct {
	events *events
	next   provision.Reporter // may be nil
}

// Report implements engine.Reporter.
func (t eventsReporter) Report(e provision.Event) {
	t.events.write(eventLine{jsonEvent: jsonEventOf(e)})
	if t.next != nil {
		t.next.Report(e)
	}
}
