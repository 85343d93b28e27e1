package main

import (
	"context"
	"fmt"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/benchmark/kubeload"
)

const keysPerFill = 100

// fillWrites is how many transactions fill sends.
func fillWrites(keys int) int { return (keys + keysPerFill - 1) / keysPerFill }

// fill writes the keys from the number begin to before end with values of 256 bytes, 100 a transaction.
func fill(ctx context.Context, client *clientv3.Client, prefix string, begin, end int) error {
	const writers = 32
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	batches := make(chan int)
	var writing sync.WaitGroup
	for range writers {
		writing.Go(func() {
			for first := range batches {
				var puts []clientv3.Op
				for i := first; i < min(first+keysPerFill, end); i++ {
					puts = append(puts, clientv3.OpPut(filledKey(prefix, i), newValue()))
				}
				if _, err := client.Txn(ctx).Then(puts...).Commit(); err != nil {
					cancel(err)
				}
			}
		})
	}
	for first := begin; first < end && ctx.Err() == nil; first += keysPerFill {
		batches <- first
	}
	close(batches)
	writing.Wait()
	return context.Cause(ctx)
}

func filledKey(prefix string, i int) string { return fmt.Sprintf("%s%015x", prefix, i) }

func newValue() string { return string(kubeload.AppendValue(make([]byte, 0, 2*valueSize), valueSize)) }
