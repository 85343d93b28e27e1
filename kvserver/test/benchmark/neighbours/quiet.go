// Package neighbours runs a quiet client beside noisy ones, for a test and for the benchmark.
package neighbours

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Seen is what the quiet client has seen.
type Seen struct {
	// These are times in ms. An update lasts until its watch event has arrived.
	Renewals, Updates, Lists []float64
	// Errors include the loss of the lease.
	Errors []error
}

const (
	interval = 20 * time.Millisecond
	patience = time.Minute
)

// Quiet renews a lease of ttl seconds, updates and watches a key, and lists a prefix, until noise
// returns. The error is that of noise or of the preparation.
func Quiet(ctx context.Context, client *clientv3.Client, ttl int64, noise func() error) (seen Seen, _ error) {
	const prefix, key = "/quiet/", "/quiet/key"
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	lease, err := client.Grant(ctx, ttl)
	if err != nil {
		return seen, err
	}
	events := client.Watch(ctx, key, clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
	<-events
	var mu sync.Mutex
	var running sync.WaitGroup
	over := make(chan struct{})
	repeat := func(what string, times *[]float64, request func(context.Context) error) {
		running.Go(func() {
			for last := false; !last; {
				select {
				case <-over:
					last = true
				case <-time.After(interval):
				}
				began := time.Now()
				limited, cancel := context.WithTimeout(ctx, patience)
				if err := request(limited); err != nil {
					mu.Lock()
					seen.Errors = append(seen.Errors, fmt.Errorf("%s: %w", what, err))
					mu.Unlock()
				}
				cancel()
				// The requests that were due meanwhile would have waited, too.
				for took := time.Since(began); took > 0; took -= interval {
					*times = append(*times, took.Seconds()*1000)
				}
			}
		})
	}
	repeat("renewal", &seen.Renewals, func(ctx context.Context) error {
		_, err := client.KeepAliveOnce(ctx, lease.ID)
		return err
	})
	repeat("list", &seen.Lists, func(ctx context.Context) error {
		_, err := client.Get(ctx, prefix, clientv3.WithPrefix())
		return err
	})
	repeat("update", &seen.Updates, func(ctx context.Context) error {
		put, err := client.Put(ctx, key, "value")
		if err != nil {
			return err
		}
		return awaitRevision(ctx, events, put.Header.Revision)
	})
	err = noise()
	close(over)
	running.Wait()
	return seen, err
}

func awaitRevision(ctx context.Context, events clientv3.WatchChan, revision int64) error {
	for {
		select {
		case response, open := <-events:
			if !open || response.Err() != nil {
				return errors.Join(errors.New("the watch has ended"), response.Err())
			}
			if n := len(response.Events); n > 0 && response.Events[n-1].Kv.ModRevision >= revision {
				return nil
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
