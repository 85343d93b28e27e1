package replica

import (
	"context"
	"errors"
	"time"
)

var errDiskHangs = errors.New("the disk does not respond")

// CheckHealth is Confirm, and also fails while the disk hangs: a member can then have applied all
// committed entries, and still store no new one.
func (r *Replica) CheckHealth(ctx context.Context) error {
	for r.stalled() {
		if r.diskPending(time.Now()) > storeStall*r.config.ElectionTimeout || !tick(ctx, checkInterval) {
			return errDiskHangs
		}
	}
	return r.Confirm(ctx)
}
