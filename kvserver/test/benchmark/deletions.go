package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const deletedKeys = 300_000

// measureDeletions lists prefixes from which many keys were deleted, and prefixes of the same size
// from which none were.
func measureDeletions(ctx context.Context, c *cluster, client *clientv3.Client, results table, _ func() error) error {
	writes := 0
	for prefix, keys := range map[string]int{"emptied/": deletedKeys, "halved/": deletedKeys, "half/": deletedKeys / 2} {
		if err := fill(ctx, client, ascending(prefix), 0, keys); err != nil {
			return err
		}
		writes += fillWrites(keys)
	}
	const step = 5000
	for first := 0; first < deletedKeys; first += step {
		for prefix, end := range map[string]int{"emptied/": deletedKeys, "halved/": deletedKeys / 2} {
			if first < end {
				if _, err := client.Delete(ctx, filledKey(prefix, first), clientv3.WithRange(filledKey(prefix, first+step))); err != nil {
					return err
				}
				writes++
			}
		}
	}
	const lists = 9
	for range lists {
		for _, list := range []struct {
			prefix, name string
			keys         int64
		}{
			{"emptied/", fmt.Sprintf("list of a prefix after all of its %d keys were deleted", deletedKeys), 0},
			{"empty/", "list of a prefix that never had keys", 0},
			{"halved/", fmt.Sprintf("list of 500 after half of %d keys were deleted", deletedKeys), deletedKeys / 2},
			{"half/", fmt.Sprintf("list of 500 of %d keys", deletedKeys/2), deletedKeys / 2},
		} {
			begun := time.Now()
			answer, err := client.Get(ctx, list.prefix, clientv3.WithPrefix(), clientv3.WithLimit(pageSize))
			if err != nil {
				return err
			}
			if answer.Count != list.keys {
				return fmt.Errorf("%s: there are %d keys instead of %d", list.name, answer.Count, list.keys)
			}
			results.add(list.name, "ms", lowerIsBetter, c.kind.name, milliseconds(begun))
		}
	}
	return c.checkWrites(ctx, writes)
}

// measureLargeDeletion deletes ten million keys with one request.
func measureLargeDeletion(ctx context.Context, c *cluster, client *clientv3.Client, results table, _ func() error) error {
	const keys, name = 10_000_000, "deletion of 10 million keys: "
	if err := fill(ctx, client, scattered, 0, keys); err != nil {
		return err
	}
	began := time.Now()
	if _, err := client.Delete(ctx, "/", clientv3.WithPrefix()); err != nil && !errors.Is(err, rpctypes.ErrTimeout) {
		return err
	}
	for left := int64(keys); left > 0; { // the deletion continues after a timeout
		list, err := client.Get(ctx, "/", clientv3.WithPrefix(), clientv3.WithCountOnly(), clientv3.WithSerializable())
		if err := errors.Join(err, wait(ctx, 200*time.Millisecond)); err != nil {
			return err
		}
		left = list.Count
	}
	results.add(name+"duration", "s", lowerIsBetter, c.kind.name, time.Since(began).Seconds())
	peak, err := c.peakMemory()
	if err != nil {
		return err
	}
	results.add(name+"peak memory since the start", "MiB", lowerIsBetter, c.kind.name, peak/(1<<20))
	return c.checkWrites(ctx, fillWrites(keys)+1)
}
