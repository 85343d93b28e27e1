package main

import (
	"errors"
	"sync/atomic"

	"github.com/spf13/cobra"

	"muster/provision"
	"muster/provision/engine"
	"muster/provision/hint"
)

func quietFlag(cmd *cobra.Command, flags *operationFlags) {
	cmd.Flags().BoolVarP(&flags.quiet, "quiet", "q", false, "for cron: print nothing unless a person must act")
}

// errMustAct gives a timer, which shows no output, a failure to report.
var errMustAct = hint.Add(errors.New("the command has ended with warnings"), "do what each warning says")

// jobReporter is the reporter of --quiet.
type jobReporter struct {
	reporter
	warned atomic.Bool
}

// newJobReporter is newReporter for a command that has --quiet.
func (a *app) newJobReporter(flags operationFlags, hosts []string) reporter {
	if flags.quiet {
		return &jobReporter{reporter: a.lineReporter(a.err)}
	}
	return a.newReporter(hosts)
}

func (r *jobReporter) Report(e engine.Event) {
	if isTrouble(e) {
		if e.Step != provision.StatusStep { // the exit code is that of the renewal
			r.warned.Store(true)
		}
		r.reporter.Report(e)
	}
}

// result is that of a job whose operation has succeeded.
func (r *jobReporter) result() error {
	if r.warned.Load() {
		return errMustAct
	}
	return nil
}
