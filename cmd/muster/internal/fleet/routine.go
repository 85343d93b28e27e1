package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"muster/cmd/muster/internal/operation"
	"muster/cmd/muster/internal/ui/errortext"
	"muster/cmd/muster/internal/usage"
	"muster/provision/inventory"
)

// Routine is a command that asks no question, and so can run on several clusters at once.
type Routine struct {
	Flags operation.Flags
	// Options are those of inventories.Loader.LoadFleet.
	Options []inventory.Option
	// ForOne names an argument or a flag that fits only one cluster, if it was given.
	ForOne string
	// SharesCertificates is set if it changes certificates that the clusters of one CA have in common.
	SharesCertificates bool
	// Run prints through the Worker that it gets.
	Run func(context.Context, *Worker, *inventory.Cluster) error
}

// clusterResult is the outcome of a routine on one of several clusters.
type clusterResult struct {
	Cluster string `json:"cluster"`
	OK      bool   `json:"ok"`
	Verdict string `json:"verdict"`
	// Result is the last JSON value that the command prints for one cluster, and Events are those before it.
	Result json.RawMessage   `json:"result,omitempty"`
	Events []json.RawMessage `json:"events,omitempty"`
}

// Run runs a routine on the selected clusters. With several, it prints the output of each
// when that is complete, and last one verdict for each.
func (r *Runner) Run(ctx context.Context, routine Routine) error {
	clusters, isFleet, err := r.inventory.LoadFleet(routine.Options...)
	switch {
	case err != nil:
		return err
	case !isFleet:
		return routine.Run(ctx, &r.own, clusters[0])
	case routine.ForOne != "":
		return usage.Error(fmt.Errorf("%s is for one cluster, but the inventory has %d", routine.ForOne, len(clusters)+len(r.inventory.Invalid)),
			"choose one, for example --cluster "+clusters[0].Name)
	}
	f, err := r.Open(ctx, routine.Flags, clusters)
	if err != nil {
		return err
	}
	defer f.Close()
	results, reservations := make([]clusterResult, len(clusters)+len(f.InvalidFiles())), make([]string, len(clusters))
	each := f.Each
	if routine.SharesCertificates {
		each = f.eachAfterItsMain
	}
	failed := each(ctx, clusters, func(ctx context.Context, c *inventory.Cluster) error {
		var said transcript
		one := f.workerFor(c, &said)
		err := routine.Run(ctx, one, c)
		one.Errors.Report(err)
		i := slices.Index(clusters, c)
		results[i], reservations[i] = said.result(), one.Reservation
		f.replay(c, &said)
		return err
	})
	for i, c := range clusters {
		results[i].Cluster, results[i].OK, results[i].Verdict = c.Name, failed[i] == nil, errortext.Verdict(failed[i])
		if failed[i] == nil && reservations[i] != "" {
			results[i].Verdict += ", but " + reservations[i]
		}
	}
	for i, name := range f.InvalidFiles() {
		results[len(clusters)+i] = clusterResult{Cluster: name, Verdict: InvalidVerdict}
	}
	if routine.Flags.Quiet {
		results = slices.DeleteFunc(results, func(one clusterResult) bool { return one.OK && one.Result == nil })
	}
	if len(results) > 0 {
		err = r.own.IO.Print.Document(results, func(w io.Writer) {
			for _, one := range results {
				fmt.Fprintf(w, "%s: %s\n", one.Cluster, one.Verdict)
			}
		})
	}
	failure := f.Failure(ctx, failed)
	if didNothing := !slices.ContainsFunc(failed, func(err error) bool { return !usage.Is(err) }); didNothing {
		failure = usage.Error(failure, errortext.FinalHint(failure))
	}
	return errors.Join(failure, err)
}

// eachAfterItsMain is Each in which a cluster for some resources waits for the main cluster of its CA. That one
// renews the client certificates which both install.
func (f *Fleet) eachAfterItsMain(
	ctx context.Context, clusters []*inventory.Cluster, do func(context.Context, *inventory.Cluster) error,
) []error {
	failed := make([]error, len(clusters))
	for _, isMain := range []bool{true, false} {
		turn := slices.DeleteFunc(slices.Clone(clusters), func(c *inventory.Cluster) bool { return (len(c.Resources()) == 0) != isMain })
		for i, err := range f.Each(ctx, turn, do) {
			failed[slices.Index(clusters, turn[i])] = err
		}
	}
	return failed
}
