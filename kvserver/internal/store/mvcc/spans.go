package mvcc

import (
	"context"
	"errors"
	"hash/maphash"
	"slices"
)

const (
	// A span ends after so many records of the history, or bytes that are hashed.
	spanRecords, spanBytes = 256, 1 << 30
	// Each hash computes some spans again that have not changed, so that it notices a history that was
	// damaged: at least refreshedSpans, and all of them within refreshRounds hashes.
	refreshedSpans, refreshRounds = 8, 720
	// lookupsPerSpan is about how many keys can be looked up in the time that a span takes.
	lookupsPerSpan = 8
)

// span is what the history adds to the hash after the span before, and up to a revision.
type span struct {
	last      Revision
	sum, size uint32
	records   int
}

// spanLimits has the constants, except in tests.
type spanLimits struct{ records, refreshed int }

// spans are the parts of one hash. They never change. Like the hash, they follow from the history and the
// two revisions alone, whatever is purged.
type spans struct {
	all               []span
	compacted, keptAt int64
	refreshFrom       int
}

// add joins small spans, so that their number follows that of the records.
func (s *spans) add(next span, mostRecords int) {
	if n := len(s.all); n > 0 {
		before := s.all[n-1]
		records, size := before.records+next.records, before.size+next.size
		if records <= mostRecords && size <= spanBytes {
			s.all[n-1] = span{next.last, castagnoliJoiner().join(before.sum, next.sum, next.size), size, records}
			return
		}
	}
	s.all = append(s.all, next)
}

// find returns the place of the span that has a revision, or the number of spans.
func (s *spans) find(rev Revision) int {
	at, _ := slices.BinarySearchFunc(s.all, rev, func(s span, rev Revision) int { return compareRevisions(s.last, rev) })
	return at
}

var errScanAll = errors.New("the spans do not help")

// stale reports for the first spans whether a hash of the view has to compute them again. The others do not help.
func (s *spans) stale(ctx context.Context, v *PinnedView, rev, keptAt int64) ([]bool, error) {
	stale := make([]bool, s.find(Revision{Main: rev + 1}))
	if len(stale) == 0 {
		return nil, nil
	}
	older, newer := min(s.compacted, v.head.Compacted), max(s.compacted, v.head.Compacted)
	if older < newer {
		for i, last := s.find(Revision{Main: older + 1}), s.find(newestAt(newer)); i <= last && i < len(stale); i++ {
			stale[i] = true
		}
	}
	if older <= 0 { // no version is compacted in both
		return stale, nil
	}
	err := v.eachReplaced(ctx, min(s.keptAt, keptAt), max(s.keptAt, keptAt), lookupsPerSpan*len(stale), func(replaced Revision) {
		if i := s.find(replaced); i < len(stale) && replaced.Main <= older {
			stale[i] = true
		}
	})
	if errors.Is(err, errScanAll) {
		return nil, nil
	}
	return stale, err
}

// eachReplaced calls fn with the versions that were current at the revision from, and are not at the revision to. The
// error is errScanAll if they are too many, or may be purged.
func (v *PinnedView) eachReplaced(ctx context.Context, from, to int64, most int, fn func(Revision)) (err error) {
	purge, err := readPurgeState(v.reader)
	if err != nil {
		return err
	}
	if from < purge.target {
		return errScanAll
	}
	versions, err := v.openVersions(ctx)
	if err != nil {
		return err
	}
	defer func() { err = closeIter(versions.it, err) }()
	names, seen := keyNames{maphash.MakeSeed(), maphash.MakeSeed()}, map[[2]uint64]bool{}
	return v.eachChange(ctx, from+1, to, func(c historyRecord) error {
		if len(c.key) == 0 || len(seen) > min(most, replacedPortion) { // see replaced.bump
			return errScanAll
		}
		name := names.of(c.key)
		if c.kind == kindCreate || seen[name] {
			return nil
		}
		seen[name] = true
		replaced, found, err := versions.seekNewest(c.key, from)
		if found {
			fn(replaced)
		}
		return err
	})
}
