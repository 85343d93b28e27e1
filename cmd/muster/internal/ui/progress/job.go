package progress

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"muster/provision"
	"muster/provision/hint"
)

// errMustAct gives a timer, which shows no output, a failure to report.
var errMustAct = hint.Add(errors.New("the command has ended with warnings"), "do what each warning says")

// Job is the reporter of --quiet. It holds its lines back, so that the mail of a job begins with the problems.
type Job struct {
	next   Reporter
	warned atomic.Bool

	mu             sync.Mutex
	problems, rest []provision.Event
}

// StartJob is Start for a command that has --quiet.
func (d *Display) StartJob(quiet bool, hosts []string) Reporter {
	if quiet {
		return &Job{next: d.Lines(d.io.Err)}
	}
	return d.Start(hosts)
}

// Report implements engine.Reporter.
func (r *Job) Report(e provision.Event) {
	if !IsTrouble(e) {
		return
	}
	if e.Step != provision.StatusStep { // a warning of status alone fails no job
		r.warned.Store(true)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.Problem {
		r.problems = append(r.problems, e)
	} else {
		r.rest = append(r.rest, e)
	}
}

// Stop prints the lines that were held back, the problems first.
func (r *Job) Stop(ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range slices.Concat(r.problems, r.rest) {
		r.next.Report(e)
	}
	r.problems, r.rest = nil, nil
	r.next.Stop(ok)
}

// Result is that of a job whose operation has succeeded.
func (r *Job) Result() error {
	if r.warned.Load() {
		return errMustAct
	}
	return nil
}
