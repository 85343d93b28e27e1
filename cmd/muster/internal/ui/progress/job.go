package main

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/spf13/cobra"

	"muster/provision"
	"muster/provision/hint"
)

func quietFlag(cmd *cobra.Command, flags *operationFlags) {
	cmd.Flags().BoolVarP(&flags.quiet, "quiet", "q", false, "for cron: print nothing unless a person must act")
}

// errMustAct gives a timer, which shows no output, a failure to report.
var errMustAct = hint.Add(errors.New("the command has ended with warnings"), "do what each warning says")

// jobReporter is the reporter of --quiet. It holds its lines back, so that the mail of a job begins with the problems.
type jobReporter struct {
	reporter
	warned atomic.Bool

	mu             sync.Mutex
	problems, rest []provision.Event
}

// newJobReporter is newReporter for a command that has --quiet.
func (a *app) newJobReporter(flags operationFlags, hosts []string) reporter {
	if flags.quiet {
		return &jobReporter{reporter: a.lineReporter(a.err)}
	}
	return a.newReporter(hosts)
}

func (r *jobReporter) Report(e provision.Event) {
	if !isTrouble(e) {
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

func (r *jobReporter) stop(ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range slices.Concat(r.problems, r.rest) {
		r.reporter.Report(e)
	}
	r.problems, r.rest = nil, nil
	r.reporter.stop(ok)
}

// result is that of a job whose operation has succeeded.
func (r *jobReporter) result() error {
	if r.warned.Load() {
		return errMustAct
	}
	return nil
}
