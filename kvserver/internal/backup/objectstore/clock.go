package objectstore

import (
	"context"
	"sync"
	"time"
)

// Clock learns the time of a store without a write, which a full store would refuse. A bucket tells it in each
// answer. For a directory it is the last change of a folder, which even a failed upload makes.
type Clock struct {
	mu   sync.Mutex
	seen time.Time
}

type clockKey struct{}

// In returns a context in which Store.Entries sets the clock.
func (c *Clock) In(ctx context.Context) context.Context { return context.WithValue(ctx, clockKey{}, c) }

// Now returns a time that the store has reached; zero if it has told none.
func (c *Clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.seen
}

func noteTime(ctx context.Context, t time.Time) {
	c, wanted := ctx.Value(clockKey{}).(*Clock)
	if !wanted {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if t.After(c.seen) {
		c.seen = t
	}
}
