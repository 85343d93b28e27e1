package progress

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/jedib0t/go-pretty/v6/progress"
	"github.com/jedib0t/go-pretty/v6/text"

	"muster/cmd/muster/internal/ui/terminal"
	"muster/provision"
)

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

// activityWidth is the length of the longest activity of a step.
const activityWidth = 36

func newLiveReporter(out io.Writer, wrap func(string) string, columns int, hosts []string, colors bool) *liveReporter {
	r := &liveReporter{
		writer: progress.NewWriter(), wrap: wrap, trackers: map[string]*progress.Tracker{}, hosts: hosts, done: make(chan struct{}),
	}
	style := progress.StyleDefault
	style.Visibility = progress.StyleVisibility{Time: true}
	style.Options.Separator = " "
	style.Options.DoneString, style.Options.ErrorString = "", ""
	style.Options.KeepTrackersTogether = true
	style.Options.TimeInProgressPrecision, style.Options.TimeDonePrecision = terminal.Refresh, terminal.Refresh
	if colors {
		style.Colors = progress.StyleColors{Message: text.Colors{text.Reset}, Error: text.Colors{text.FgRed}, Time: text.Colors{text.Faint}}
	}
	r.writer.SetStyle(style)
	r.writer.SetOutputWriter(out)
	r.writer.SetTerminalWidth(columns) // a folded row would leave a line behind at each update
	r.writer.SetUpdateFrequency(terminal.Refresh)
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
	return terminal.Escape(fmt.Sprintf("%-*s  %-*s", r.width, host, activityWidth, text))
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
			r.writer.Log("%s", r.wrap(terminal.Escape(strings.TrimPrefix(line, allHosts+": "))))
		}
	}
}

func (r *liveReporter) Stop(ok bool) {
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
		case <-time.After(terminal.Refresh):
		}
	}
}
