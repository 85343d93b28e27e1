package diagnosis

import (
	"fmt"
	"strings"
	"time"
)

// A program that has crashed ManyCrashes times within CrashWindow is not healthy between its crashes.
const (
	CrashWindow = 10 * time.Minute
	ManyCrashes = 3
)

// Killed begins the End of a run that something else has ended.
const Killed = "was killed"

// Run is what a machine tells of the last run of a program.
type Run struct {
	// End is a predicate, such as "ended with exit code 1". It is empty unless the run has failed.
	End string `json:",omitzero"`
	// Restarts are those by systemd or the kubelet. Crashes counts the runs that served, and failed within CrashWindow.
	Restarts, Crashes int `json:",omitzero"`
	// Quote is the error with which it ended, or one that it keeps logging.
	Quote Quote `json:",omitzero"`
	// DiffersFrom are the URLs of the peers whose hash has ended the run of an etcd at its start.
	DiffersFrom []string `json:",omitzero"`
}

// Quote is a line of a log. Its time is that of the machine.
type Quote struct {
	Source, Line string
	Time         time.Time
}

func (q Quote) String() string {
	if q.Line == "" {
		return ""
	}
	return fmt.Sprintf("at %s %s says: %s", q.Time.UTC().Format("2006-01-02 15:04:05 MST"), q.Source, q.Line)
}

// quote ends the cause with a line of a log, unless it has one.
func (f *Finding) quote(q Quote) {
	if q.Line != "" && f.Quote == "" {
		f.Quote, f.LogLine = q.String(), q.Line
		f.What += "; " + f.Quote
	}
}

func (r Run) wasKilled() bool { return strings.HasPrefix(r.End, Killed) }

func (r Run) keepsCrashing() bool { return r.Crashes >= ManyCrashes }

var crashesEnd = fmt.Sprintf("; this finding ends at most %.0f minutes after the last crash", CrashWindow.Minutes())

// endText continues a cause.
func (r Run) endText() string {
	if r.End == "" {
		return ""
	}
	return fmt.Sprintf(", and its last run %s (restarts: %d)", r.End, r.Restarts)
}

const findKiller = "find what kills it: check its memory limit, the free memory of the machine (dmesg), and its liveness probe if it has one"
