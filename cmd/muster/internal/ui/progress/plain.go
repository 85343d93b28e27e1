package progress

import (
	"fmt"
	"io"
	"sync"
	"time"

	"muster/provision"
)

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

func (*plainReporter) Stop(bool) {}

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
