package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/jedib0t/go-pretty/v6/progress"
	"github.com/jedib0t/go-pretty/v6/text"

	"muster/cmd/muster/internal/ui/screen"
	"muster/provision"
)

// reporter shows the progress of an operation until stop.
type reporter interface {
	provision.Reporter
	stop(ok bool)
}

// newReporter returns a live line per host on a terminal, and otherwise a lineReporter.
func (a *app) newReporter(hosts []string) reporter {
	if a.live() {
		columns, _ := terminalSize(a.err)
		return newLiveReporter(&quietWriter{mu: &a.screen, out: raw(a.err), wait: a.wait}, a.fit(a.err).wrap, columns, hosts, a.colorsOn(a.err))
	}
	return a.lineReporter(a.err)
}

// live reports whether progress is shown as a live display.
func (a *app) live() bool { return a.output != outputJSON && isTerminal(a.err) }

// lineReporter returns a reporter that does not disturb a prompt: JSON lines on standard output,
// or plain lines on w.
func (a *app) lineReporter(w io.Writer) reporter {
	if a.output == outputJSON {
		return reporterFunc(func(e provision.Event) { _ = a.print.Notice(jsonEventOf(e), nil) })
	}
	return &plainReporter{out: w, brief: a.briefProgress && !a.log.Enabled(context.Background(), slog.LevelInfo)}
}

// reporterFunc is a reporter that needs no stop.
type reporterFunc func(provision.Event)

func (f reporterFunc) Report(e provision.Event) { f(e) }
func (reporterFunc) stop(bool)                  {}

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

// plainReporter writes a line for every change, note, warning and failure, and now and then
// for a long transfer. Above them it writes a heading for each step of the whole cluster.
type plainReporter struct {
	mu  sync.Mutex
	out io.Writer
	// headings has the heading of the current step of each cluster until the step
	// has output: steps without output get no heading.
	headings map[string]string
	// transfers has the time at which each transfer began or last had a line.
	transfers map[transfer]time.Time
	// brief gives the changes that the plan has listed one line for each step and host. summed has those lines.
	brief  bool
	summed map[transfer]bool
}

type transfer struct{ cluster, host, step string }

// transferLineInterval is the least time before each progress line of a transfer.
const transferLineInterval = 10 * time.Second

// due reports whether an event about the progress of a transfer gets a line.
func (r *plainReporter) due(e provision.Event) bool {
	key := transfer{e.Cluster, e.Host, e.Step}
	last, begun := r.transfers[key]
	if begun && e.Time.Sub(last) < transferLineInterval {
		return false
	}
	if r.transfers == nil {
		r.transfers = map[transfer]time.Time{}
	}
	r.transfers[key] = e.Time
	return begun
}

// sum returns the line for the first change of a step on a host.
func (r *plainReporter) sum(e provision.Event) (line string, first bool) {
	key := transfer{e.Cluster, e.Host, e.Step}
	if r.summed[key] {
		return "", false
	}
	if r.summed == nil {
		r.summed = map[transfer]bool{}
	}
	r.summed[key], e.Text = true, e.Display().Activity
	return plainLine(e)
}

func (r *plainReporter) Report(e provision.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.Kind == provision.EventFailed || e.Host == "" && (e.Kind == provision.EventStarted || e.Kind == provision.EventDone) {
		delete(r.headings, e.Cluster)
	}
	line, ok := plainLine(e)
	if r.brief && e.Kind == provision.EventChanged && e.Display().Routine {
		line, ok = r.sum(e)
	}
	switch {
	case !ok, e.Kind == provision.EventProgress && !r.due(e):
	case e.Kind == provision.EventStarted && !e.Display().Waits:
		if r.headings == nil {
			r.headings = map[string]string{}
		}
		r.headings[e.Cluster] = line
	default:
		if heading := r.headings[e.Cluster]; heading != "" && heading != line {
			fmt.Fprintln(r.out, heading)
		}
		delete(r.headings, e.Cluster)
		fmt.Fprintln(r.out, line)
	}
}

func (*plainReporter) stop(bool) {}

// only returns a plainReporter for some events.
func only(w io.Writer, wanted func(provision.Event) bool) reporter {
	plain := &plainReporter{out: w}
	return reporterFunc(func(e provision.Event) {
		if wanted(e) {
			plain.Report(e)
		}
	})
}

func isTrouble(e provision.Event) bool {
	return e.Kind == provision.EventWarning || e.Kind == provision.EventFailed
}

// allHosts replaces the host in lines about the whole cluster.
const allHosts = "cluster"

func plainLine(e provision.Event) (string, bool) {
	host := e.Host
	switch {
	case host == "" && e.Cluster != "":
		host = e.Cluster
	case host == "":
		host = allHosts
	case e.Cluster != "":
		host = e.Cluster + "/" + host
	}
	switch e.Kind {
	case provision.EventChanged, provision.EventNote, provision.EventProgress:
		return host + ": " + e.Text, true
	case provision.EventWarning:
		if e.Problem {
			return host + ": problem: " + e.Text, true
		}
		return host + ": warning: " + e.Text, true
	case provision.EventStarted:
		return host + ": " + e.Display().Activity, e.Host == ""
	case provision.EventFailed:
		// The step confirm ends with a refusal, which the error of the command explains.
		return host + ": " + e.Display().Activity + " failed", e.Step != "confirm"
	}
	return "", false
}

// liveReporter updates one line per host with its name, its activity and the time
// since the start of the operation. Notes and warnings are printed above.
type liveReporter struct {
	writer   progress.Writer
	wrap     func(string) string
	mu       sync.Mutex // of trackers and hosts
	trackers map[string]*progress.Tracker
	hosts    []string
	width    int
	done     chan struct{}
}

// quietWriter locks the screen for each write.
type quietWriter struct {
	mu  *sync.Mutex
	out io.Writer
	// wait is set if out is the terminal itself.
	wait *screen.Wait
}

func (w *quietWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.wait.Pass(w.out, p)
}

// activityWidth is the length of the longest activity of a step.
const activityWidth = 36

const liveUpdate = 100 * time.Millisecond

func newLiveReporter(out io.Writer, wrap func(string) string, columns int, hosts []string, colors bool) *liveReporter {
	r := &liveReporter{
		writer: progress.NewWriter(), wrap: wrap, trackers: map[string]*progress.Tracker{}, hosts: hosts, done: make(chan struct{}),
	}
	style := progress.StyleDefault
	style.Visibility = progress.StyleVisibility{Time: true}
	style.Options.Separator = " "
	style.Options.DoneString, style.Options.ErrorString = "", ""
	style.Options.KeepTrackersTogether = true
	style.Options.TimeInProgressPrecision, style.Options.TimeDonePrecision = liveUpdate, liveUpdate
	if colors {
		style.Colors = progress.StyleColors{Message: text.Colors{text.Reset}, Error: text.Colors{text.FgRed}, Time: text.Colors{text.Faint}}
	}
	r.writer.SetStyle(style)
	r.writer.SetOutputWriter(out)
	r.writer.SetTerminalWidth(columns) // a folded row would leave a line behind at each update
	r.writer.SetUpdateFrequency(liveUpdate)
	r.writer.SetSortBy(progress.SortByIndex)
	r.writer.SetTrackerPosition(progress.PositionRight)
	for _, h := range hosts {
		r.width = max(r.width, len(h))
	}
	for i, h := range hosts {
		r.track(h, uint64(i))
	}
	go func() {
		defer close(r.done)
		r.writer.Render()
	}()
	return r
}

func (r *liveReporter) track(host string, index uint64) *progress.Tracker {
	t := &progress.Tracker{Index: index, AutoStopDisabled: true, Message: r.line(host, "waiting")}
	r.trackers[host] = t
	r.writer.AppendTracker(t)
	return t
}

func (r *liveReporter) line(host, text string) string {
	return shown(fmt.Sprintf("%-*s  %-*s", r.width, host, activityWidth, text))
}

func (r *liveReporter) Report(e provision.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch e.Kind {
	case provision.EventStarted:
		for _, h := range r.hosts {
			if e.Host == "" || e.Host == h {
				r.trackers[h].UpdateMessage(r.line(h, e.Display().Activity))
			}
		}
	case provision.EventFailed:
		if t := r.trackers[e.Host]; t != nil {
			t.UpdateMessage(r.line(e.Host, e.Display().Activity+" failed"))
			t.MarkAsErrored()
		}
	case provision.EventProgress:
		host := cmp.Or(e.Host, allHosts)
		t := r.trackers[host]
		if t == nil { // the operation has no line for it
			r.hosts = append(r.hosts, host)
			t = r.track(host, uint64(len(r.hosts)))
		}
		t.UpdateMessage(r.line(host, e.Text))
	case provision.EventNote, provision.EventWarning:
		if line, ok := plainLine(e); ok {
			r.writer.Log("%s", r.wrap(shown(strings.TrimPrefix(line, allHosts+": "))))
		}
	}
}

func (r *liveReporter) stop(ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, h := range r.hosts {
		t := r.trackers[h]
		if t.IsErrored() {
			continue
		}
		if ok {
			t.UpdateMessage(r.line(h, "done"))
		}
		t.MarkAsDone()
	}
	for { // Stop has no effect until Render has begun
		r.writer.Stop()
		select {
		case <-r.done:
			return
		case <-time.After(liveUpdate):
		}
	}
}
