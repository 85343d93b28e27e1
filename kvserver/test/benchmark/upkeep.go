package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"
)

// measureUpkeep measures the processor time of three members for work on many small keys, of which few change.
func (o options) measureUpkeep(ctx context.Context, dir string, k kind, keys int, results table) (err error) {
	const changes, compactions = 1000, 5
	if k.name != "etcd" { // a phase stands for a minute
		k.flags = slices.Concat(k.flags, []string{"--compare-members", fmt.Sprint("--compact-hash-check-time=", o.phase)})
	}
	c, err := startCluster(ctx, dir, k, 3)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.stop()) }()
	client, err := connect(c.endpoints()[0])
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	cost := func(name string, prepare, work func() error) func() error {
		return func() error {
			cpu, err := c.inTurn(ctx, prepare, func() error { return errors.Join(work(), c.calmDown(ctx)) })
			results.add(growthName(keys)+"server CPU for "+name, "s", lowerIsBetter, k.name, cpu.Seconds())
			return err
		}
	}
	changed := 0
	change := func() error { // keys from all parts of the history
		changed++
		return fill(ctx, client, func(i int) string { return scattered(i*max(keys/changes, 1) + changed) }, 0, changes)
	}
	compact := func() error {
		now, err := client.Get(ctx, "none")
		if err == nil {
			_, err = client.Compact(ctx, now.Header.Revision, clientv3.WithCompactPhysical())
		}
		return err
	}
	idle, nothing := func() error { return wait(ctx, o.phase) }, func() error { return nil }
	return runSteps(slices.Concat(
		[]func() error{func() error { return fill(ctx, client, scattered, 0, keys) }, compact},
		slices.Repeat([]func() error{cost("a compaction of 1000 changes", change, compact)}, compactions),
		[]func() error{
			cost("an idle phase", idle, idle),
			cost("a snapshot", nothing, func() error { return save(ctx, client, os.DevNull) }),
			func() error { return c.measureKeysOnly(ctx, client, growthName(keys), results) },
		},
	)...)
}

// measureKeysOnly restarts the first member, whose peak then shows the memory for one list.
func (c *cluster) measureKeysOnly(ctx context.Context, client *clientv3.Client, name string, results table) error {
	first := &cluster{kind: c.kind, members: c.members[:1]}
	if _, err := c.restart(ctx, c.members[0]); err != nil {
		return err
	}
	if err := first.calmDown(ctx); err != nil {
		return err
	}
	before, err := first.memory()
	if err != nil {
		return err
	}
	answer, err := client.Get(ctx, "/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return err
	}
	peak, err := first.peakMemory()
	results.add(name+"a list of keys only, its answer", "MiB", lowerIsBetter, c.kind.name,
		float64(proto.Size((*pb.RangeResponse)(answer)))/(1<<20))
	results.add(name+"a list of keys only, more memory", "MiB", lowerIsBetter, c.kind.name, (peak-before)/(1<<20))
	return err
}
