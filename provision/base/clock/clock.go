// Package clock waits.
package clock

import (
	"context"
	"time"
)

// Pause returns nil when the time has passed, or the cause of a context that has ended before.
func Pause(ctx context.Context, length time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(length):
		return nil
	}
}
