package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	rewrittenKeys, rewrites, rewriters, putsPerTxn = 1000, 400_000, 16, 20
	rewritesPerCompaction                          = 100_000
	pageSize                                       = 500
)

// measureRewrites writes the same keys again and again, with compactions, and lists them meanwhile. The other
// server has its turn before each compaction.
func measureRewrites(ctx context.Context, c *cluster, client *clientv3.Client, results table, pass func() error) error {
	var lists []float64
	var took, cpu time.Duration
	var previous, current int64 // revisions at which the intervals began
	for range rewrites / rewritesPerCompaction {
		used, err := c.inTurn(ctx, pass, func() error {
			begun := time.Now()
			listed, err := listWhile(ctx, client, func() (err error) {
				if previous > 0 { // up to where the last interval began, as a kube-apiserver does
					if _, err := client.Compact(ctx, previous); err != nil {
						return err
					}
				}
				previous = current
				current, err = rewrite(ctx, client)
				return err
			})
			if err != nil {
				return err
			}
			// What the members have left for later counts, because it would delay the next writes.
			err = c.calmDown(ctx)
			lists, took = append(lists, listed...), took+time.Since(begun)
			return err
		})
		if err != nil {
			return err
		}
		cpu += used
	}
	memory, err := c.memory()
	if err != nil {
		return err
	}
	name := fmt.Sprintf("3 member(s), %d keys rewritten: ", rewrittenKeys)
	results.add(name+"writes", "/s", higherIsBetter, c.kind.name, rewrites/took.Seconds())
	results.add(name+"server CPU per write", "us", lowerIsBetter, c.kind.name, float64(cpu.Microseconds())/rewrites)
	results.add(name+"list of 500 keys meanwhile, median", "ms", lowerIsBetter, c.kind.name, median(lists))
	results.add(name+"resident memory", "MiB", lowerIsBetter, c.kind.name, memory/(1<<20))
	return c.checkWrites(ctx, rewrites/putsPerTxn)
}

// listWhile lists the keys until the work is done, and returns the duration of each list in ms.
func listWhile(ctx context.Context, client *clientv3.Client, work func() error) (lists []float64, err error) {
	listing, stop := context.WithCancel(ctx)
	listed := make(chan error, 1)
	go func() {
		listed <- repeat(listing, func(ctx context.Context) error {
			begun := time.Now()
			if _, err := client.Get(ctx, "key/", clientv3.WithPrefix(), clientv3.WithLimit(pageSize)); err != nil {
				return err
			}
			lists = append(lists, milliseconds(begun))
			return wait(ctx, 5*time.Millisecond)
		})
	}()
	err = work()
	stop()
	err = errors.Join(err, <-listed)
	return lists, err
}

// rewrite writes the keys until the next compaction is due, and returns the revision.
func rewrite(ctx context.Context, client *clientv3.Client) (revision int64, err error) {
	var next, newest atomic.Int64
	var writing sync.WaitGroup
	errs := make(chan error, rewriters)
	for range rewriters {
		writing.Go(func() {
			for {
				at := int(next.Add(putsPerTxn)) - putsPerTxn
				if at >= rewritesPerCompaction {
					return
				}
				puts := make([]clientv3.Op, putsPerTxn)
				for i := range puts {
					puts[i] = clientv3.OpPut(fmt.Sprintf("key/%08d", (at+i)%rewrittenKeys), newValue())
				}
				answer, err := client.Txn(ctx).Then(puts...).Commit()
				if err != nil {
					errs <- err
					return
				}
				newest.Store(answer.Header.Revision)
			}
		})
	}
	writing.Wait()
	select {
	case err := <-errs:
		return 0, err
	default:
		return newest.Load(), nil
	}
}
