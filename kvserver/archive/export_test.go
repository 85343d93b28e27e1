package archive

import (
	"context"
	"time"

	"muster/kvserver/internal/backup/objectstore"
)

// Use replaces the store of a writer that does not run yet.
func (w *Writer) Use(store objectstore.Store) { w.store = store }

// StallAfter sets how long a round may make no progress.
func (w *Writer) StallAfter(pause time.Duration) { w.stall = pause }

// Steps lets a test run the intervals of a new leader one by one. Each waits for its jobs.
func (w *Writer) Steps() (step func(context.Context) error, resign func()) {
	u := w.uploader()
	return func(ctx context.Context) error {
		err := u.step(ctx)
		for _, done := range []chan struct{}{u.snapshot.done, u.pruning.done} {
			if done != nil {
				<-done
			}
		}
		return err
	}, u.resign
}
