package archive

import (
	"context"
	"sync/atomic"
	"time"
)

// follower reads from the store how far the leader has come. Its member keeps the later entries,
// because it may be elected during an outage of the store.
type follower struct {
	Config
	store    Store
	series   atomic.Pointer[string]
	archived uint64
}

func (f *follower) run(ctx context.Context) {
	for intervals := listEvery; ; {
		select {
		case <-ctx.Done():
			return
		case <-f.Clock.After(time.Duration(intervals) * f.Every):
		}
		applied, _ := f.Source.Machine().Applied()
		if _, leads := f.Source.Leading(); !leads && applied > f.archived {
			intervals = f.look(ctx)
		}
	}
}

// look returns after how many intervals to look again. The leader reports failures of the store.
func (f *follower) look(ctx context.Context) int {
	if series := f.series.Load(); series != nil {
		if h, _ := readHead(ctx, f.store, *series); h != nil && h.Index > f.archived && h.partOf(f.Source.Machine().Lineage()) {
			f.archived = h.Index
			f.Archived(f.archived)
			return listEvery
		}
	}
	names, all, _ := survey(ctx, f.store)
	if own, _ := ownSeries(f.Source, all); own != nil {
		f.series.Store(&own.name)
		f.archived = own.stored()
		f.Archived(f.archived)
	}
	return urgentPace.pause(len(names))
}
