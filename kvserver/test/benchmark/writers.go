package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// writers write small values through all members, and record when writes are acknowledged.
type writers struct {
	stop func()

	mu    sync.Mutex
	acked []time.Time
}

const (
	writerCount = 9
	// attemptTimeout is short: a server without a leader can drop a request, and the client must
	// not wait for that longer than the fault lasts.
	attemptTimeout = 100 * time.Millisecond
)

func startWriters(endpoints []string) (*writers, error) {
	ctx, cancel := context.WithCancel(context.Background())
	var writing sync.WaitGroup
	w := &writers{stop: func() { cancel(); writing.Wait() }}
	for i := range writerCount {
		client, err := connect(endpoints...)
		if err != nil {
			w.stop()
			return nil, err
		}
		writing.Go(func() {
			defer func() { _ = client.Close() }()
			for ctx.Err() == nil {
				attempt, end := context.WithTimeout(ctx, attemptTimeout)
				_, err := client.Put(attempt, fmt.Sprintf("key-%d", i), "value")
				end()
				if err == nil {
					w.mu.Lock()
					w.acked = append(w.acked, time.Now())
					w.mu.Unlock()
				}
				_ = wait(ctx, 5*time.Millisecond) // the loop ends with ctx
			}
		})
	}
	return w, nil
}

// awaitWrite returns when a write was acknowledged that is newer than this call.
func (w *writers) awaitWrite(ctx context.Context) error {
	begun := time.Now()
	for time.Since(begun) < recoverTimeout {
		w.mu.Lock()
		resumed := len(w.acked) > 0 && w.acked[len(w.acked)-1].After(begun)
		w.mu.Unlock()
		if resumed {
			return nil
		}
		if err := wait(ctx, time.Millisecond); err != nil {
			return err
		}
	}
	return errors.New("no write is acknowledged")
}

// wait returns after a time, or with the error of ctx.
func wait(ctx context.Context, duration time.Duration) error {
	select {
	case <-time.After(duration):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// pause is the longest time without an acknowledged write since then.
func (w *writers) pause(since time.Time) (longest time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := since
	for _, at := range w.acked {
		if at.After(since) {
			longest, last = max(longest, at.Sub(last)), at
		}
	}
	return max(longest, time.Since(last))
}
