package main

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func (o options) measureIdle(ctx context.Context, c *cluster, _ *clientv3.Client, results table, pass func() error) error {
	cpu, err := c.inTurn(ctx, pass, func() error { return wait(ctx, o.phase) })
	if err == nil {
		results.add("an idle member: share of a processor", "%", lowerIsBetter, c.kind.name, 100*cpu.Seconds()/o.phase.Seconds()/float64(len(c.members)))
	}
	return err
}
