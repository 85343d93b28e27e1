package zoneload

import (
	"context"
	"fmt"
	"time"
)

// Overlapping begins four updates at a member within half a round trip. It returns the time in ms from when the last
// one was due until all have ended.
func (l *Load) Overlapping(ctx context.Context, member int, roundTrip time.Duration) (float64, error) {
	const updates = 4
	var dues [updates]time.Time
	err := pace(ctx, updates, roundTrip/2/(updates-1), func(ctx context.Context, i int, due time.Time) error {
		dues[i] = due
		return l.update(ctx, member, due)
	})
	return milliseconds(dues[updates-1]), err
}

// Renewal grants a lease, and returns a function that renews it at a member and returns the latency in ms.
func (l *Load) Renewal(ctx context.Context, member int) (func() (float64, error), error) {
	const ttl = 3600
	client := l.apiservers[member].client
	lease, err := client.Grant(ctx, ttl)
	if err != nil {
		return nil, fmt.Errorf("grant a lease: %w", err)
	}
	return func() (float64, error) {
		begun := time.Now()
		if _, err := client.KeepAliveOnce(ctx, lease.ID); err != nil {
			return 0, fmt.Errorf("renew a lease: %w", err)
		}
		return milliseconds(begun), nil
	}, nil
}
