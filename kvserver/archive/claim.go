package archive

import (
	"context"
	"errors"
	"sync"
	"time"

	"muster/kvserver/internal/backup/objectstore"
)

// The upload of a large snapshot outlasts the start of the other hosts, and no list shows it until it is complete.
// So its host says that it is sending. This is no lock: two hosts that miss each other only send two snapshots.

const (
	claimFile = "sending.json.zst"
	// A claim is renewed every claimRenewal, and that of a killed host ends after claimLifetime.
	claimRenewal, claimLifetime = 30 * time.Second, 2 * time.Minute
	// claimSettle lets the claim of a host arrive that has started at the same moment.
	claimSettle = 500 * time.Millisecond
	claimPoll   = 3 * time.Second
)

type claim struct {
	Member string `json:"member"`
	// Renewed is zero when the member has ended.
	Renewed time.Time `json:"renewed,omitzero"`
}

var errClaimed = errors.New("another host is sending its snapshot")

// claim returns errClaimed after a pause if another host is sending.
func (r *sending) claim(ctx context.Context, series string) (release func(), err error) {
	name := series + "/" + claimFile
	write := func(ctx context.Context, renewed time.Time) error {
		return watched(ctx, func(ctx context.Context) error {
			return writeJSON(ctx, r.store, name, claim{Member: r.snapshot.MemberID, Renewed: renewed})
		})
	}
	if err := r.checkUnclaimed(ctx, name); err != nil {
		return nil, err
	}
	if err := write(ctx, time.Now()); err != nil {
		return nil, err
	}
	if err := wait(ctx, claimSettle); err != nil {
		return nil, err
	}
	if err := r.checkUnclaimed(ctx, name); err != nil {
		return nil, err
	}
	holding, stop := context.WithCancel(ctx)
	var renewing sync.WaitGroup
	renewing.Go(func() {
		for wait(holding, claimRenewal) == nil {
			_ = write(holding, time.Now()) // the upload reports what is wrong with the location
		}
	})
	return func() {
		stop()
		renewing.Wait()
		_ = write(ctx, time.Time{}) // otherwise the claim expires
	}, nil
}

func (r *sending) checkUnclaimed(ctx context.Context, name string) error {
	var held claim
	err := watched(ctx, func(ctx context.Context) error { return readJSON(ctx, r.store, name, &held) })
	if errors.Is(err, objectstore.ErrUnavailable) || errors.Is(err, objectstore.ErrStalled) {
		return err
	}
	if err != nil || held.Member == r.snapshot.MemberID || time.Since(held.Renewed).Abs() > claimLifetime {
		return nil //nolint:nilerr // a claim that is missing or damaged holds nothing
	}
	if err := wait(ctx, claimPoll); err != nil {
		return err
	}
	return errClaimed
}

func wait(ctx context.Context, pause time.Duration) error {
	select {
	case <-time.After(pause):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
