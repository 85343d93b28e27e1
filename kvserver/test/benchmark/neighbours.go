package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/benchmark/neighbours"
)

// measureNeighbours runs a quiet client with a lease of 3 s beside each noisy one.
func (o options) measureNeighbours(ctx context.Context, c *cluster, client *clientv3.Client, results table, pass func() error) error {
	return o.besideNoise(ctx, c, client, "", results, pass)
}

// measureCompaction is measureNeighbours for the one that Kubernetes has.
func (o options) measureCompaction(ctx context.Context, c *cluster, client *clientv3.Client, results table, pass func() error) error {
	return o.besideNoise(ctx, c, client, neighbours.InBackground, results, pass)
}

func (o options) besideNoise(
	ctx context.Context, c *cluster, client *clientv3.Client, only string, results table, pass func() error,
) error {
	quiet, err := connect(c.endpoints()...)
	if err != nil {
		return err
	}
	defer func() { _ = quiet.Close() }()
	all, err := neighbours.Prepare(ctx, client, o.noisyKeys)
	if err != nil {
		return err
	}
	for _, noisy := range all {
		if only != "" && noisy.Name != only {
			continue
		}
		if noisy.Before != nil {
			if _, err := c.inTurn(ctx, pass, func() error { return noisy.Before(ctx) }); err != nil {
				return fmt.Errorf("prepare %s: %w", noisy.Name, err)
			}
		}
		var seen neighbours.Seen
		cpu, err := c.inTurn(ctx, pass, func() (err error) {
			seen, err = neighbours.Quiet(ctx, quiet, 3, func() error { return noisy.Run(ctx) })
			return errors.Join(err, wait(ctx, removalDelay), c.calmDown(ctx))
		})
		if err != nil {
			return fmt.Errorf("%s: %w", noisy.Name, err)
		}
		add := func(quantity, unit string, value float64) {
			results.add("beside "+noisy.Name+": "+quantity, unit, lowerIsBetter, c.kind.name, value)
		}
		add("renewal, p99", "ms", quantile(seen.Renewals, 99))
		add("update and its event, p99", "ms", quantile(seen.Updates, 99))
		add("list, p99", "ms", quantile(seen.Lists, 99))
		add("server CPU", "s", cpu.Seconds())
		add("errors", "", float64(len(seen.Errors)))
		if len(seen.Errors) > 0 {
			fmt.Fprintf(os.Stderr, "%s beside %s: %v\n", c.kind.name, noisy.Name, seen.Errors[0])
		}
	}
	return nil
}
