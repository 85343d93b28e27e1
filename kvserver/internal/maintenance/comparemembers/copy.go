package comparemembers

import (
	"context"
	"time"

	"muster/kvserver/internal/base/periodic"
)

// copyCheck is how soon a new copy is compared. The pause doubles up to the Interval while that fails.
const copyCheck = time.Second

// ConfirmCopies makes each received copy of the store a witness as soon as that is safe, until ctx ends.
func (c *Checker) ConfirmCopies(ctx context.Context) {
	for pause := copyCheck; wait(ctx, periodic.Until(min(pause, c.config.Interval))); {
		if c.confirmCopy(ctx) {
			pause = copyCheck
		} else {
			pause = min(2*pause, c.config.Interval)
		}
	}
}

// confirmCopy reports whether the store is a witness afterwards. A voter that does not answer may
// have the only right data, so only a majority of witnesses can stand in for it.
func (c *Checker) confirmCopy(ctx context.Context) bool {
	copied := c.config.Store.UnconfirmedCopy()
	if copied == 0 {
		return true
	}
	if others, voters := c.otherVoters(); len(others) > 0 {
		own, err := c.config.Store.HashAt(c.inBackground(ctx), 0)
		if err != nil {
			return false
		}
		holders, witnesses := tally(c.askAll(ctx, others, own))
		if holders[own.Hash] < len(others) && len(witnesses[own.Hash]) <= voters/2 {
			return false
		}
	}
	err := c.config.Store.ConfirmCopy(copied)
	if err != nil && ctx.Err() == nil {
		c.config.Logger.Warn("cannot record that the database equals that of the other members; retrying", "error", err)
	}
	return err == nil
}
