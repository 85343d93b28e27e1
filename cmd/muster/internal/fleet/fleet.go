// Package fleet runs a command on several clusters, all at once or as a rollout, and keeps their output apart.
package fleet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"muster/cmd/muster/internal/inventories"
	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/ui/progress"
	"muster/cmd/muster/internal/ui/terminal"
	"muster/provision"
	"muster/provision/inventory"
)

// Runner runs a command on the clusters that the command line selects.
type Runner struct {
	inventory *inventories.Loader
	// own is that of the command itself, which works on the cluster if there is only one.
	own Worker
}

// NewRunner returns a Runner that prints, asks and connects through the Worker of the command.
func NewRunner(loader *inventories.Loader, own Worker) *Runner {
	return &Runner{inventory: loader, own: own}
}

// Fleet works on several clusters in parallel. It does not mix the output of different clusters.
type Fleet struct {
	Clusters []*inventory.Cluster
	// Reporter gets the events of all clusters. At first it prints only warnings and failures.
	Reporter progress.Reporter
	// Say takes text for standard error, and is safe for concurrent use.
	Say io.Writer

	io        *terminal.Streams
	inventory *inventories.Loader
	runner    *operation.Runner
	flags     operation.Flags
	shared    *provision.Fleet
}

// Open returns a Fleet of some clusters, which share their bastions until Close. It prints the problems of invalid files.
func (r *Runner) Open(ctx context.Context, flags operation.Flags, clusters []*inventory.Cluster) (*Fleet, error) {
	f := &Fleet{Clusters: clusters, Say: r.own.IO.LockedErr(), io: r.own.IO, inventory: r.inventory, runner: r.own.Runner, flags: flags}
	f.Reporter = progress.Only(f.Say, progress.IsTrouble)
	for _, file := range r.inventory.Invalid {
		fmt.Fprintln(f.Say, file.Problems)
	}
	var err error
	f.shared, err = provision.NewFleet(f.runner.Options(ctx, flags, f.runner.Progress.Lines(f.Say)))
	return f, err
}

// Close ends the connections to the bastions.
func (f *Fleet) Close() {
	if err := f.shared.Close(); err != nil {
		f.runner.Log.Debug("close the bastions", "error", err)
	}
}

// Each calls a function for the clusters in parallel, and returns its errors in their order.
func (f *Fleet) Each(ctx context.Context, clusters []*inventory.Cluster, do func(context.Context, *inventory.Cluster) error) []error {
	return f.shared.Each(ctx, clusters, do)
}

// OptionsFor returns the options of an operation on one of the clusters.
func (f *Fleet) OptionsFor(ctx context.Context, c *inventory.Cluster) provision.Options {
	return f.optionsWith(ctx, f.flags, f.Reporter, c)
}

func (f *Fleet) optionsWith(ctx context.Context, flags operation.Flags, r progress.Reporter, c *inventory.Cluster) provision.Options {
	o := f.runner.Options(ctx, flags, r)
	o.Fleet = f.shared
	if o.Reporter != nil {
		o.Reporter = progress.WithAdvice(f.inventory.Completer(true, c), progress.InCluster(c.Name, o.Reporter))
	}
	return o
}

// FailureText returns the text of the error of one cluster, with its details and its hint.
func (f *Fleet) FailureText(c *inventory.Cluster, err error) output.Text {
	return func(w io.Writer) {
		fmt.Fprintf(w, "cluster %s: %s\n", c.Name, errortext.HintsIn(f.inventory.Completer(true, c), errortext.Of(err, f.io.Brief(f.io.Err))))
		if failure, ok := errors.AsType[*provision.Failure](err); ok {
			fmt.Fprint(w, errortext.Details(failure))
		}
		if hint := f.inventory.Completer(true, c).Complete(errortext.FinalHint(err)); hint != "" {
			fmt.Fprintf(w, "hint: %s\n", hint)
		}
	}
}

// InvalidVerdict is the verdict of an invalid file, which counts as one failed cluster.
const InvalidVerdict = "FAILED: the inventory is invalid"

// InvalidFiles returns the names of the inventories that were left out.
func (f *Fleet) InvalidFiles() (names []string) {
	for _, file := range f.inventory.Invalid {
		names = append(names, file.Name)
	}
	return names
}

// Failure returns an error if any of the clusters failed.
func (f *Fleet) Failure(ctx context.Context, failed []error) error {
	return f.failureOf(ctx, "failed", f.names(failed)).orNil()
}

// Unhealthy is Failure for status.
func (f *Fleet) Unhealthy(ctx context.Context, failed []error) error {
	return f.failureOf(ctx, "not healthy", f.names(failed)).orNil()
}

func (f *Fleet) names(failed []error) (names []string) {
	for i, err := range failed {
		if err != nil {
			names = append(names, f.Clusters[i].Name)
		}
	}
	return append(names, f.InvalidFiles()...)
}

func (f *Fleet) failureOf(ctx context.Context, what string, names []string) *failedClusters {
	if len(names) == 0 {
		return nil
	}
	const few = 10
	failure := &failedClusters{
		interrupted: ctx.Err(), what: what, names: names, of: len(f.Clusters) + len(f.inventory.Invalid),
		fix: "correct the errors above and run the same command again",
	}
	if len(names) <= few && len(f.inventory.Invalid) == 0 {
		failure.fix += " with --cluster " + strings.Join(names, ",")
	}
	return failure
}

// failedClusters names the clusters for which an operation failed. The error of each
// was printed before.
type failedClusters struct {
	interrupted  error // the error of the context, if any
	what         string
	names        []string
	of           int
	stopped, fix string
}

func (e *failedClusters) orNil() error {
	if e == nil {
		return nil
	}
	return errortext.Answered(e)
}

func (e *failedClusters) Error() string {
	return fmt.Sprintf("%d of %d clusters %s: %s%s", len(e.names), e.of, e.what, strings.Join(e.names, ", "), e.stopped)
}

func (e *failedClusters) Unwrap() error { return e.interrupted }

// Hint says how to retry.
func (e *failedClusters) Hint() string { return e.fix }
