package replica

import (
	"context"
	"fmt"
	"time"

	"muster/kvserver/internal/base/periodic"
	"muster/kvserver/internal/store/mvcc"
)

const (
	removalBatch = 50_000
	// numberingTurn is how long the numbering runs before the removal is looked at again.
	numberingTurn = time.Second
)

// removeHistory deletes compacted revisions.
func (u *upkeep) removeHistory(ctx context.Context, disks *space) {
	caughtUp := make(chan struct{})
	defer close(caughtUp)
	u.tasks.Go(func() { u.reclaim(ctx, caughtUp) })
	removal := periodic.Removal{Load: u.config.Load, Compacted: u.machine.CompactedRevision, Urgent: func() bool {
		return disks.short.Load() || u.config.Load.NearQuota(u.machine.Space().InUse())
	}}
	for range periodic.Every(ctx.Done(), u.interval()) {
		err := removal.Round(ctx.Done(), func(pause func()) (bool, error) {
			if err := ctx.Err(); err != nil {
				return false, err
			}
			return u.machine.Space().ScrubStep(mvcc.WithPauses(ctx, pause), removalBatch)
		})
		if err != nil {
			err = fmt.Errorf("remove compacted history: %w", err)
		} else {
			err = u.completeNumbers(ctx)
		}
		if err != nil {
			if ctx.Err() == nil {
				u.fail(err)
			}
			return
		}
		select {
		case caughtUp <- struct{}{}:
		default:
		}
	}
}

// completeNumbers has work only in a store that a release without the records of numbers has written to.
func (u *upkeep) completeNumbers(ctx context.Context) error {
	for began, pause := time.Now(), u.config.Load.PartTime(nil); time.Since(began) < numberingTurn && ctx.Err() == nil; pause() {
		if done, err := u.machine.Space().NumberStep(ctx); done || err != nil {
			return err
		}
	}
	return nil
}

// reclaim can take minutes under load, for which the next removal must not wait.
func (u *upkeep) reclaim(ctx context.Context, caughtUp <-chan struct{}) {
	for range caughtUp {
		if err := u.machine.Space().ReclaimWhenWorthwhile(ctx); err != nil && ctx.Err() == nil {
			u.logger.Warn("cannot free the disk space of compacted history yet; retrying", "error", err)
		}
	}
}
