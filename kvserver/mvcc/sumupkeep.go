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
}

// completeSums is tidySums, if that has not ended since the store was opened.
func (s *Store) completeSums(ctx context.Context) error {
	if s.readOnly || s.sumUpkeep.complete.Load() {
		return nil
	}
	return s.tidySums(ctx)
}

// tidySums computes the sums that a stop has lost or an earlier release has not written, and removes
// those of purged versions. It keeps its progress if ctx ends.
func (s *Store) tidySums(ctx context.Context) (err error) {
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
	t := &sumTidier{db: s.db, sums: sums, opened: s.sumUpkeep.opened}
	if err := t.load(sums.pages.First()); err != nil {
		return err
	}
	// The snapshot can have pages beyond the head of the view.
	if err := view.eachChange(ctx, 1, math.MaxInt64-1, t.add); err != nil {
		return err
	}
	for len(t.page) > 0 {
		if err := t.endPage(); err != nil {
			return err
		}
	}
	if err := t.missing.flush(s.db); err != nil {
		return err
	}
	s.sumUpkeep.complete.Store(true)
	return nil
}

// sumTidier walks the history beside the pages. The revisions of two pages never overlap.
type sumTidier struct {
	db     *pebble.DB
	sums   *sumReader
	opened int64
	// page is the stored page at the iterator, empty after the last one. live are those of its sums whose versions exist.
	page, live []versionSum
	missing    sumPage
}

func (t *sumTidier) load(valid bool) error {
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
	if found || at > 0 || c.rev.Main > t.opened {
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
