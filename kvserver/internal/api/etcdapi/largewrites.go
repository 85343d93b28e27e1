package etcdapi

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"muster/kvserver/internal/replica"
)

const (
	// largeWrite is the size from which a write waits for other large writes.
	largeWrite = 64 << 10
	// largeWritesInLog is how many bytes of large writes are replicated at a time: enough for one
	// batch that is applied and two that are synced.
	largeWritesInLog = 3 << 20
	// maxLargeWrites is how many bytes of large writes may wait before more are refused.
	maxLargeWrites = 256 << 20
)

// largeWrites queues large writes before the raft log, where small writes cannot overtake them.
type largeWrites struct {
	inLog *semaphore.Weighted
	bytes atomic.Int64 // that wait or are replicated
}

func newLargeWrites() *largeWrites {
	return &largeWrites{inLog: semaphore.NewWeighted(largeWritesInLog)}
}

// enter waits until a write may be proposed. Call leave when it is applied or has failed.
func (w *largeWrites) enter(ctx context.Context, size int64) (err error) {
	if w.bytes.Add(size) > maxLargeWrites {
		err = replica.ErrTooManyRequests
	} else {
		err = timedOut(ctx, w.inLog.Acquire(ctx, min(size, largeWritesInLog)))
	}
	if err != nil {
		w.bytes.Add(-size)
	}
	return err
}

func (w *largeWrites) leave(size int64) {
	w.inLog.Release(min(size, largeWritesInLog))
	w.bytes.Add(-size)
}
