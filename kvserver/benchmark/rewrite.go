package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	rewrittenKeys, rewrites, rewriters, putsPerTxn = 1000, 400_000, 16, 20
	rewritesPerCompaction                          = 100_000
)

// measureRewrites writes the same keys again and again, with compactions, and lists them meanwhile.
func measureRewrites(ctx context.Context, c *cluster, client *clientv3.Client, results table, _ func() error) error {
	listing, stop := context.WithCancel(ctx)
	defer stop()
	lists, listed := []float64(nil), make(chan error, 1)
	go func() {
		for listing.Err() == nil {
			begun := time.Now()
			if _, err := client.Get(listing, "key/", clientv3.WithPrefix(), clientv3.WithLimit(pageSize)); err != nil {
				if listing.Err() != nil {
					break
				}
				listed <- err
				return
			}
			lists = append(lists, milliseconds(begun))
			_ = wait(listing, 5*time.Millisecond) // the loop ends with it
		}
		listed <- nil
	}()
	before, err := c.cpu()
	if err != nil {
		return err
	}
	begun, compacted := time.Now(), int64(0)
	for range rewrites / rewritesPerCompaction {
		revision, err := rewrite(ctx, client)
		if err != nil {
			return err
		}
		if compacted > 0 { // up to where the last interval began, as a kube-apiserver does
			if _, err := client.Compact(ctx, compacted); err != nil {
				return err
			}
		}
		compacted = revision
	}
	took := time.Since(begun)
	stop()
	if err := <-listed; err != nil {
		return err
	}
	after, err := c.cpu()
	if err != nil {
		return err
	}
	memory, err := c.memory()
	if err != nil {
		return err
	}
	name := fmt.Sprintf("3 member(s), %d keys rewritten: ", rewrittenKeys)
	results.add(name+"writes", "/s", higherIsBetter, c.kind.name, rewrites/took.Seconds())
	results.add(name+"server CPU per write", "us", lowerIsBetter, c.kind.name, float64((after-before).Microseconds())/rewrites)
	results.add(name+"list of 500 keys meanwhile, median", "ms", lowerIsBetter, c.kind.name, median(lists))
	results.add(name+"resident memory", "MiB", lowerIsBetter, c.kind.name, memory/(1<<20))
	return c.checkWrites(ctx, rewrites/putsPerTxn)
}

// rewrite writes the keys until the next compaction is due, and returns the revision.
func rewrite(ctx context.Context, client *clientv3.Client) (revision int64, err error) {
	value := strings.Repeat("v", valueSize)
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
					puts[i] = clientv3.OpPut(fmt.Sprintf("key/%08d", (at+i)%rewrittenKeys), value)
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
