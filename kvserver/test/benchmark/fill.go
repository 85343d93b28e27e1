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
func fill(ctx context.Context, client *clientv3.Client, name func(int) string, begin, end int) error {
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
					puts = append(puts, clientv3.OpPut(name(i), newValue()))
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

// ascending names are for measurements that delete ranges of them.
func ascending(prefix string) func(int) string {
	return func(i int) string { return filledKey(prefix, i) }
}

// scattered names are not in the order of their writing, as in Kubernetes.
func scattered(i int) string { return fmt.Sprintf("/%015x", uint64(i)*0x9e3779b97f4a7c15%(1<<60)) }

func newValue() string { return string(kubeload.AppendValue(make([]byte, 0, 2*valueSize), valueSize)) }
