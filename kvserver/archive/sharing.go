package archive

import (
	"context"
	"time"
)

// sharingCheck is the pause between two reads of the head in a directory.
const sharingCheck = time.Minute

// watchDirectory reports entries that do not appear in the directory of this member. A leader cannot tell a
// file server from its own disk, so only the followers can show that a complete backup is not where they look.
func (f *follower) watchDirectory(ctx context.Context) {
	// The follower needs a pause of its own to find a new series.
	patience := 2 * listEvery * f.Every
	var awaited uint64
	var since time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.Clock.After(min(sharingCheck, patience)):
		}
		if _, leads := f.Source.Leading(); leads || f.headIndex(ctx) >= awaited {
			awaited, _ = f.Source.Machine().Applied()
			since = f.Clock.Now()
			f.Metrics.unseen.Set(0)
		} else if f.Clock.Since(since) > patience {
			f.Metrics.unseen.Set(float64(since.Unix()))
		}
	}
}

// headIndex returns 0 if the member finds no head of its series.
func (f *follower) headIndex(ctx context.Context) uint64 {
	if series := f.series.Load(); series != nil {
		if h, _ := readHead(ctx, f.store, *series); h != nil {
			return h.Index
		}
	}
	return 0
}
