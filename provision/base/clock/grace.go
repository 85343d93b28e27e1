package clock

import (
	"context"
	"time"
)

// Grace returns a context that ends some time after its parent. It is for a step that has to end before it can be undone.
func Grace(parent context.Context, period time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	stop := context.AfterFunc(parent, func() { time.AfterFunc(period, cancel) })
	return ctx, func() {
		stop()
		cancel()
	}
}
