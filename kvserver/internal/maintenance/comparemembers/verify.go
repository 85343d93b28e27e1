package comparemembers

import (
	"context"
	"errors"
	"time"

	"muster/kvserver/internal/store/mvcc"
)

const (
	// passRest is the time between two passes. With a pass of at most as long, each value is read within a day.
	passRest = 12 * time.Hour
	// restFactor times the duration of a step is the pause after it. longestRest keeps a slow disk from stretching the pass.
	restFactor, longestRest = 99, time.Second
	// A pass that has run for latePass is behind, and pauses only for as long as it works.
	latePass = passRest / 2
)

// Verify reads all values in the background, until ctx ends.
func (c *Checker) Verify(ctx context.Context) {
	for rest := c.config.Interval; wait(ctx, rest); {
		rest = c.verifyStep(ctx, time.Now())
	}
}

// verifyStep returns the time until the next step.
func (c *Checker) verifyStep(ctx context.Context, now time.Time) time.Duration {
	c.notVerified.Store(nil)
	if now.Sub(c.config.Store.Verified()).Abs() < passRest {
		c.damage.Store(nil) // a snapshot has replaced the store
		c.passBegan = time.Time{}
		return c.config.Interval
	}
	if c.passBegan.IsZero() {
		c.passBegan = now
	}
	_, err := c.config.Store.VerifyStep(ctx, now)
	switch {
	case err == nil:
		c.damage.Store(nil)
		if now.Sub(c.passBegan) > latePass {
			return min(time.Since(now), longestRest)
		}
		return min(restFactor*time.Since(now), longestRest)
	case errors.Is(err, mvcc.ErrDamaged):
		if c.damage.Swap(&err) == nil {
			c.config.Logger.Error("the database is damaged", "error", err)
		}
		c.config.OnDamage(ctx)
	case ctx.Err() == nil:
		c.config.Logger.Warn("cannot verify the database; retrying", "error", err)
		c.notVerified.Store(new("its values cannot be read: " + err.Error()))
	}
	return c.config.Interval
}

// Damage returns what Verify has found, or nil. It ends when the damaged version is compacted.
func (c *Checker) Damage() error {
	if err := c.damage.Load(); err != nil {
		return *err
	}
	return nil
}
