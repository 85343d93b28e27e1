package main

import (
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// measureBulk rewrites keys as fast as one member takes them, and compacts after each round. The size in use
// levels off only if the removal of history keeps up.
func (o options) measureBulk(ctx context.Context, c *cluster, client *clientv3.Client, results table, pass func() error) error {
	const keys, phases = 100_000, 4
	_, err := c.inTurn(ctx, pass, func() error {
		began, written := time.Now(), 0
		for phase := range phases {
			var most int64
			for end := time.Now().Add(o.phase); time.Now().Before(end); written += keys {
				if err := fill(ctx, client, scattered, 0, keys); err != nil {
					return err
				}
				status, err := client.Status(ctx, c.endpoints()[0])
				if err != nil {
					return err
				}
				if _, err := client.Compact(ctx, status.Header.Revision); err != nil {
					return err
				}
				most = max(most, status.DbSizeInUse)
			}
			results.add(fmt.Sprint("bulk writes: highest size in use, phase ", phase+1), "MiB", lowerIsBetter, c.kind.name, float64(most>>20))
		}
		results.add("bulk writes: keys", "/s", higherIsBetter, c.kind.name, float64(written)/time.Since(began).Seconds())
		return nil
	})
	return err
}
