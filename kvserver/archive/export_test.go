package archive

import (
	"context"

	"muster/kvserver/internal/objectstore"
)

// Use replaces the store of a writer that does not run yet.
func (w *Writer) Use(store objectstore.Store) { w.store = store }

// Steps lets a test run the intervals of a new leader one by one. Each waits for its jobs.
func (w *Writer) Steps() (step func(context.Context) error, resign func()) {
	u := &uploader{Config: w.config, store: w.store}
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
