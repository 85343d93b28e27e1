package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"muster/cmd/muster/internal/ui/output"
	"muster/cmd/muster/internal/usage"
	"muster/provision/inventory"
)

// routine is a command that asks no question, and so can run on several clusters at once.
type routine struct {
	flags operationFlags
	// options are those of loadInventories.
	options []inventory.Option
	// forOne names an argument or a flag that fits only one cluster, if it was given.
	forOne string
	// sharesCertificates is set if it changes certificates that the clusters of one CA have in common.
	sharesCertificates bool
	// run prints through the app that it gets.
	run func(context.Context, *app, *inventory.Cluster) error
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

// runRoutine runs a routine on the selected clusters. With several, it prints the output of each
// when that is complete, and last one verdict for each.
func (a *app) runRoutine(ctx context.Context, r routine) error {
	clusters, err := a.loadInventories(r.options...)
	switch {
	case err != nil:
		return err
	case len(clusters) == 1:
		return r.run(ctx, a, clusters[0])
	case r.forOne != "":
		return usage.Error(fmt.Errorf("%s is for one cluster, but the inventory has %d", r.forOne, len(clusters)),
			"choose one, for example --cluster "+clusters[0].Name)
	}
	f, err := a.newFleet(ctx, r.flags, clusters)
	if err != nil {
		return err
	}
	defer f.close()
	results, reservations := make([]clusterResult, len(clusters)), make([]string, len(clusters))
	each := f.Each
	if r.sharesCertificates {
		each = f.eachAfterItsMain
	}
	failed := each(ctx, clusters, func(ctx context.Context, c *inventory.Cluster) error {
		var said transcript
		one := f.appFor(c, &said)
		err := r.run(ctx, one, c)
		one.report(err)
		i := slices.Index(clusters, c)
		results[i], reservations[i] = said.result(), one.reservation
		f.replay(c, &said)
		return err
	})
	for i, c := range clusters {
		results[i].Cluster, results[i].OK, results[i].Verdict = c.Name, failed[i] == nil, verdictOf(failed[i])
		if failed[i] == nil && reservations[i] != "" {
			results[i].Verdict += ", but " + reservations[i]
		}
	}
	if r.flags.quiet {
		results = slices.DeleteFunc(results, func(one clusterResult) bool { return one.OK && one.Result == nil })
	}
	if len(results) > 0 {
		err = a.print.Document(results, func(w io.Writer) {
			for _, one := range results {
				fmt.Fprintf(w, "%s: %s\n", one.Cluster, one.Verdict)
			}
		})
	}
	failure := f.failure(ctx, failed)
	if slices.ContainsFunc(failed, usage.Is) {
		failure = usage.Error(failure, finalHint(failure))
	}
	return errors.Join(failure, err)
}

// eachAfterItsMain is Each in which a cluster for some resources waits for the main cluster of its CA. That one
// renews the client certificates which both install.
func (f *fleet) eachAfterItsMain(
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

func verdictOf(err error) string {
	if err == nil {
		return "ok"
	}
	first, _, _ := strings.Cut(errorText(err, true), "\n")
	return "FAILED: " + first
}

// appFor returns an app that works on one of the clusters, and prints into a transcript.
func (f *fleet) appFor(c *inventory.Cluster, said *transcript) *app {
	one := &app{
		streams: streams{in: f.in, out: transcriptWriter{said, false}, err: transcriptWriter{said, true}},
		files:   f.files, output: f.output, wide: f.wide, root: f.root, log: f.log, started: true,
		advice: f.completer(true, c), partOf: f, cluster: c,
	}
	one.print = output.Printer{Format: f.output, Out: one.out, Err: one.err, Edit: one.advice.Complete}
	return one
}

// replay prints a transcript below the name of its cluster. JSON waits for the list of results.
func (f *fleet) replay(c *inventory.Cluster, said *transcript) {
	if f.output == outputJSON {
		said.parts = slices.DeleteFunc(said.parts, func(p transcriptPart) bool { return !p.isErr })
	}
	if len(said.parts) == 0 {
		return
	}
	f.screen.Lock()
	defer f.screen.Unlock()
	frame := f.out
	if f.output == outputJSON {
		frame = f.err
	}
	fmt.Fprintf(frame, "[%s]\n", c.Name)
	for _, p := range said.parts {
		if p.isErr {
			fmt.Fprint(f.err, p.text)
		} else {
			fmt.Fprint(f.out, p.text)
		}
	}
	fmt.Fprintln(frame)
}

// transcript has the standard output and standard error of a command in their order.
type transcript struct {
	mu    sync.Mutex
	parts []transcriptPart
}

type transcriptPart struct {
	isErr bool
	text  string
}

type transcriptWriter struct {
	to    *transcript
	isErr bool
}

// Write implements io.Writer.
func (w transcriptWriter) Write(p []byte) (int, error) {
	w.to.mu.Lock()
	defer w.to.mu.Unlock()
	w.to.parts = append(w.to.parts, transcriptPart{w.isErr, string(p)})
	return len(p), nil
}

// result has the JSON values of the standard output. The printer writes each with one call.
func (t *transcript) result() (r clusterResult) {
	for _, p := range t.parts {
		value := bytes.TrimSpace([]byte(p.text))
		if p.isErr || !json.Valid(value) {
			continue
		}
		if r.Result != nil {
			r.Events = append(r.Events, r.Result)
		}
		r.Result = value
	}
	return r
}
