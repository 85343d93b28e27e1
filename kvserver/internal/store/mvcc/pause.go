package mvcc

import (
	"context"
	"slices"
)

type pauseKey struct{}

// WithPauses returns a context for work in the background: ScrubStep calls pause after every few keys,
// so that it can let requests have the processor.
func WithPauses(ctx context.Context, pause func()) context.Context {
	return context.WithValue(ctx, pauseKey{}, pause)
}

// pausesOf returns what to call after every few keys.
func pausesOf(ctx context.Context) func() {
	if pause, ok := ctx.Value(pauseKey{}).(func()); ok {
		return pause
	}
	return func() {}
}

// sortWithPauses is slices.SortFunc for background work.
func sortWithPauses[T any](items []T, pause func(), compare func(a, b T) int) {
	const comparisonsPerPause = 4096
	var comparisons int
	slices.SortFunc(items, func(a, b T) int {
		if comparisons++; comparisons%comparisonsPerPause == 0 {
			pause()
		}
		return compare(a, b)
	})
}
