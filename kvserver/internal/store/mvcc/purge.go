package mvcc

import (
	"context"
	"fmt"
)

// After the removal of so many versions, compactions that later ones have overtaken meanwhile get no hash. Each
// hash reads all that waits for its removal, which would fall further behind.
const largeRound = 50_000

// round is what the removal has done for its present target. A restart may forget it.
type round struct {
	removed int // versions
	// settled are changes of later steps before which nothing is left to remove.
	settled map[Revision]bool
}

func (r *round) settle(rev Revision) {
	const most = 1 << 18
	if r.settled == nil {
		r.settled = map[Revision]bool{}
	}
	if len(r.settled) < most {
		r.settled[rev] = true
	}
}

// ScrubStep deletes versions that became unreadable by a compaction. It reads at
// most limit (at least 1) history records, commits the deletions, and reports
// whether everything is done. The position is stored together with the deletions, so
// that a restart resumes there. Large steps take less time per record: the versions of
// one key are read one after the other.
//
// Of every key the newest version at or below the compacted revision stays, as long
// as it is readable there. A tombstone is deleted, unless it was written at the
// compacted revision itself, where a client may still read the deletion.
//
// The deleted versions can no longer be read, so members need not purge at the same
// time.
//
// If ctx ends, the step ends after the versions of one key, and the next one repeats what is left of it.
//
// The first step after a compaction computes its hash before anything is deleted,
// which takes as long as reading the history. If ctx ends it, the next step starts the
// computation again.
func (s *Store) ScrubStep(ctx context.Context, limit int) (done bool, err error) {
	state := s.purge
	compacted := s.Head().Compacted
	if state.done == state.target {
		if state.target == compacted {
			return true, nil
		}
		if s.round.removed >= largeRound {
			s.compactions.forgetBefore(compacted)
		}
		s.round = round{}
		endScan := s.cache.beginScan()
		err := s.hashCompactions(ctx, func(rev int64) bool { return rev <= compacted })
		endScan()
		if err != nil {
			return false, err
		}
		state.target = compacted
		// The records at the last compacted revision are processed again: their
		// tombstones were kept.
		state.next = Revision{Main: max(state.done, 0)}
	}

	changes, next, err := s.readChanges(state, max(limit, 1), pausesOf(ctx))
	if err != nil {
		return false, fmt.Errorf("remove versions below revision %d: %w", state.target, err)
	}
	p := purger{store: s, state: state, next: next, pause: pausesOf(ctx)}
	if err := p.purge(ctx, changes); err != nil {
		s.round = round{}
		return false, fmt.Errorf("remove versions below revision %d: %w", state.target, err)
	}
	if s.purge.done != compacted {
		return false, nil
	}
	s.round = round{}
	defer s.cache.beginScan()()
	return true, s.tidyPurged(ctx)
}
