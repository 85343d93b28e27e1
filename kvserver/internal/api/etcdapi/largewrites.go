package etcdapi

import (
	"context"

	"golang.org/x/sync/semaphore"
)

const (
	// largeWrite is the size from which a write waits for other large writes.
	largeWrite = 64 << 10
	// largeWritesInLog is how many bytes of large writes are replicated at a time: enough for one
	// batch that is applied and two that are synced.
	largeWritesInLog = 3 << 20
)

// largeWrites queues large writes before the raft log, where small writes cannot overtake them.
type largeWrites struct {
	inLog *semaphore.Weighted
}

func newLargeWrites() *largeWrites {
	return &largeWrites{inLog: semaphore.NewWeighted(largeWritesInLog)}
}

// enter waits until a write may be proposed. Call leave when it is applied or has failed.
func (w *largeWrites) enter(ctx context.Context, size int64) error {
	return timedOut(ctx, w.inLog.Acquire(ctx, min(size, largeWritesInLog)))
}

func (w *largeWrites) leave(size int64) { w.inLog.Release(min(size, largeWritesInLog)) }
