package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"slices"
	"time"

	"muster/kvserver/test/benchmark/wide"
)

// rowTime is how long a request of the part wide is repeated.
const rowTime = 60 * time.Millisecond

// measureWide measures the processor time of one member for each request of the package wide.
func (o options) measureWide(ctx context.Context, dir string, k kind, version2 bool, results table, pass func() error) (err error) {
	if version2 {
		if k.flags = append(slices.Clone(k.flags), "--enable-v2"); k.name == "etcd" { // later ones than 3.5 lack it
			if k.binary, err = exec.LookPath("etcd"); err != nil {
				return fmt.Errorf("find the etcd of Debian's package etcd-server: %w", err)
			}
		}
	}
	c, err := startCluster(ctx, dir, k, 1)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.stop()) }()
	id, unmade := theIdentity()
	client, err := connect(c.endpoints()...)
	if err = errors.Join(err, unmade); err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	config := id.client.Clone()
	config.NextProtos = nil
	suite := &wide.Suite{
		Client: client, URL: c.members[0].clientURL,
		HTTP: &http.Client{Transport: &http.Transport{TLSClientConfig: config, MaxIdleConnsPerHost: manyConns}},
		Measure: func(w wide.Work) error {
			if !o.wants(w.Name) {
				if w.Prepare == nil {
					return nil
				}
				return cmp.Or(w.Prepare(), w.Run()) // later rows expect what it leaves
			}
			cpu, err := c.costOf(ctx, w, pass)
			results.add(w.Name, "us", lowerIsBetter, k.name, float64(cpu.Nanoseconds())/1000)
			return err
		},
	}
	if version2 {
		return suite.Version2(ctx)
	}
	return suite.Version3(ctx)
}

// costOf returns the processor time of one run. A prepared one includes what the server leaves for later.
func (c *cluster) costOf(ctx context.Context, w wide.Work, pass func() error) (time.Duration, error) {
	if w.Prepare != nil {
		if err := w.Prepare(); err != nil {
			return 0, err
		}
		return c.inTurn(ctx, pass, func() error { return cmp.Or(w.Run(), c.awaitSilence(ctx)) })
	}
	if err := cmp.Or(pass(), w.Run(), c.awaitSilence(ctx)); err != nil {
		return 0, err
	}
	before, err := c.cpu()
	runs := 0
	for begun := time.Now(); err == nil && time.Since(begun) < rowTime; runs++ {
		err = w.Run()
	}
	after, unread := c.cpu()
	return (after - before) / time.Duration(max(runs, 1)), cmp.Or(err, unread, c.awaitSilence(ctx))
}

// awaitSilence is calmDown for hundreds of short rows.
func (c *cluster) awaitSilence(ctx context.Context) error {
	return c.awaitLoadBelow(ctx, 10*time.Millisecond, time.Millisecond)
}

func (r *row) ratioTo(reference string) float64 {
	ratio, _ := r.ratio(median(r.seen[reference]), median(r.seen["musterd"]))
	return ratio
}

// sortWorstFirst orders the rows by their ratio to the first reference.
func (t table) sortWorstFirst() {
	if len(t.references) > 0 {
		slices.SortStableFunc(*t.rows, func(a, b *row) int { return cmp.Compare(a.ratioTo(t.references[0]), b.ratioTo(t.references[0])) })
	}
}

// printSummary writes a sentence about all rows of a sorted table, and the rows that are clearly behind.
func (t table) printSummary(w io.Writer) error {
	const clearly = 0.9
	all, reference := *t.rows, t.references[0]
	below := func(ratio float64) int {
		at, _ := slices.BinarySearchFunc(all, ratio, func(r *row, ratio float64) int { return cmp.Compare(r.ratioTo(reference), ratio) })
		return at
	}
	_, err := fmt.Fprintf(w,
		"Of %d rows, musterd leads in %d, and is twice as fast in %d. The median ratio is %.2f. These are below %.1f:\n\n",
		len(all), len(all)-below(1), len(all)-below(2), all[len(all)/2].ratioTo(reference), clearly)
	behind := all[:below(clearly)]
	return cmp.Or(err, table{&behind, t.references[:1]}.print(w))
}
