package mvcc

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// sumUpkeep is the state of tidySums.
type sumUpkeep struct {
	turn chan struct{} // holds one element while the pages are changed
	// opened is the current revision at the time of Open. Every later put has a sum.
	opened   int64
	complete atomic.Bool // so have the earlier ones
	// purged has the versions that tidyPurged has not counted yet. It belongs to ScrubStep.
	purged []Revision
	// lost counts the purged versions of a page since its last walk, by its last revision. It needs the turn.
	lost map[Revision]int
}

const (
	// mostPurged is the number of versions from which all pages are walked.
	mostPurged = 1 << 19
	// A page is walked when it has lost one of so many versions, because a walk reads the history of all of them.
	versionsPerLoss = 8
)

func (u *sumUpkeep) notePurged(rev Revision) {
	if len(u.purged) < mostPurged {
		u.purged = append(u.purged, rev)
	}
}

// completeSums walks all pages once after the store was opened.
func (s *Store) completeSums(ctx context.Context) error {
	if s.readOnly || s.sumUpkeep.complete.Load() {
		return nil
	}
	return s.tidySums(ctx, (*sumTidier).all)
}

// tidyPurged walks the pages that have lost many versions.
func (s *Store) tidyPurged(ctx context.Context) error {
	purged, pause := s.sumUpkeep.purged, pausesOf(ctx)
	sortWithPauses(purged, pause, compareRevisions)
	var unstored []Revision
	err := s.tidySums(ctx, func(t *sumTidier) (err error) {
		if len(purged) == mostPurged {
			return t.all()
		}
		unstored, err = t.countLosses(purged)
		return err
	})
	if err == nil {
		s.sumUpkeep.purged = append([]Revision(nil), unstored...)
	}
	return err
}

// tidySums computes the sums that a stop has lost or an earlier release has not written, and removes
// those of purged versions. It keeps its progress if ctx ends.
func (s *Store) tidySums(ctx context.Context, walk func(*sumTidier) error) (err error) {
	select {
	case s.sumUpkeep.turn <- struct{}{}:
		defer func() { <-s.sumUpkeep.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	view := s.Pin()
	defer func() { err = errors.Join(err, view.Close()) }()
	sums, err := view.openSums(ctx)
	if err != nil {
		return err
	}
	defer func() { err = sums.close(err) }()
	// The snapshot can have pages beyond the head of the view.
	history, err := view.openHistory(ctx, 1, math.MaxInt64-1)
	if err != nil {
		return err
	}
	defer func() { err = closeIter(history.it, err) }()
	return walk(&sumTidier{db: s.db, sums: sums, history: history, upkeep: &s.sumUpkeep, pause: pausesOf(ctx)})
}

// countLosses counts ascending versions for their pages. It returns those whose page is not stored yet.
func (t *sumTidier) countLosses(purged []Revision) (unstored []Revision, _ error) {
	for len(purged) > 0 {
		if err := t.load(t.sums.pages.SeekGE(sumPageKey(purged[0]))); err != nil || len(t.page) == 0 {
			return purged, err
		}
		last := t.page[len(t.page)-1].rev
		others, _ := slices.BinarySearchFunc(purged[1:], last.next(), compareRevisions)
		t.upkeep.lost[last] += 1 + others
		purged = purged[1+others:]
		if t.upkeep.lost[last]*versionsPerLoss < len(t.page) {
			continue
		}
		t.history.between(t.page[0].rev, last)
		if err := t.history.each(t.add); err != nil {
			return nil, err
		}
		if err := t.endPage(); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func (t *sumTidier) all() error {
	if err := t.load(t.sums.pages.First()); err != nil {
		return err
	}
	if err := t.history.each(t.add); err != nil {
		return err
	}
	for len(t.page) > 0 {
		if err := t.endPage(); err != nil {
			return err
		}
	}
	if err := t.missing.flush(t.db); err != nil {
		return err
	}
	t.upkeep.complete.Store(true)
	return nil
}

// sumTidier walks the history beside the pages. The revisions of two pages never overlap.
type sumTidier struct {
	db      *pebble.DB
	sums    *sumReader
	history *historyReader
	upkeep  *sumUpkeep
	pause   func() // is called for each page
	// page is the stored page at the iterator, empty after the last one. live are those of its sums whose versions exist.
	page, live []versionSum
	missing    sumPage
}

func (t *sumTidier) load(valid bool) error {
	t.pause()
	t.page, t.live = t.page[:0], t.live[:0]
	if !valid {
		return t.sums.pages.Error()
	}
	encoded, err := t.sums.pages.ValueAndErr()
	if err == nil {
		t.page, err = decodeSumPage(t.page, encoded)
	}
	return err
}

func (t *sumTidier) add(c historyRecord) error {
	if c.kind == kindTombstone {
		return nil
	}
	for len(t.page) > 0 && compareRevisions(t.page[len(t.page)-1].rev, c.rev) < 0 {
		if err := t.endPage(); err != nil {
			return err
		}
	}
	at, found := slices.BinarySearchFunc(t.page, c.rev, func(s versionSum, rev Revision) int { return compareRevisions(s.rev, rev) })
	if found {
		t.live = append(t.live, t.page[at])
	}
	if found || at > 0 || c.rev.Main > t.upkeep.opened {
		return nil
	}
	sum, err := t.sums.compute(c)
	if err != nil {
		return err
	}
	if t.missing.add(sum); t.missing.full() {
		return t.missing.flush(t.db)
	}
	return nil
}

// endPage writes the page again if at least half of its versions are purged.
func (t *sumTidier) endPage() error {
	if err := t.missing.flush(t.db); err != nil {
		return err
	}
	delete(t.upkeep.lost, t.page[len(t.page)-1].rev)
	if 2*len(t.live) <= len(t.page) {
		var rest sumPage
		for _, sum := range t.live {
			rest.add(sum)
		}
		batch := t.db.NewBatch()
		err := errors.Join(batch.Delete(t.sums.pages.Key(), nil), rest.flush(batch))
		if err == nil {
			err = t.db.Apply(batch, pebble.NoSync)
		}
		if err := errors.Join(err, batch.Close()); err != nil {
			return fmt.Errorf("remove the sums of purged versions: %w", err)
		}
	}
	return t.load(t.sums.pages.Next())
}
