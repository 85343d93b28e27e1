package archive

import (
	"context"
	"maps"
	"slices"
	"time"
)

// Retention says what stays in a backup location.
type Retention struct {
	// Keep is the time for which everything stays.
	Keep time.Duration
	// Daily and Monthly are for how many earlier days and months, in UTC, the last snapshot stays.
	// Only those count that have a snapshot, so neither a pause nor a step of the clock uses them up.
	Daily, Monthly int
}

// candidate is a snapshot that may stand for its day and its month.
type candidate struct {
	object
	// stored is its time by the clock of the location; zero if that is unknown.
	stored time.Time
	// expired reports that Keep does not need it, and proven that it is known to be whole.
	expired, proven bool
}

// kept returns the names of the expired snapshots that stay. The clock of the writer and that of the
// location each choose their own, so one that is wrong deletes nothing.
func (r Retention) kept(all []candidate, now time.Time) map[string]bool {
	kept := map[string]bool{}
	for _, timeOf := range []func(candidate) time.Time{candidate.when, func(c candidate) time.Time { return c.stored }} {
		for layout, left := range map[string]int{time.DateOnly: r.Daily, "2006-01": r.Monthly} {
			for _, c := range lastOfPeriods(all, timeOf, layout) {
				if !c.expired || left == 0 {
					continue
				}
				kept[c.name] = true
				if !timeOf(c).After(now) { // a date in the future would hold its place for long
					left--
				}
			}
		}
	}
	return kept
}

// lastOfPeriods returns one snapshot for each value of a time layout, the newest first.
func lastOfPeriods(all []candidate, timeOf func(candidate) time.Time, layout string) (chosen []candidate) {
	best := map[string]candidate{}
	for _, c := range all {
		if timeOf(c).IsZero() {
			continue
		}
		period := timeOf(c).UTC().Format(layout)
		other, found := best[period]
		if !found || c.proven && !other.proven || c.proven == other.proven && !timeOf(c).Before(timeOf(other)) {
			best[period] = c
		}
	}
	for _, period := range slices.Backward(slices.Sorted(maps.Keys(best))) {
		chosen = append(chosen, best[period])
	}
	return chosen
}

// Expired counts the objects that the writer of the newest history would delete now.
func (r Retention) Expired(ctx context.Context, store Store, now time.Time) (int, error) {
	l, all, err := listSeries(ctx, store)
	spans := spansOf(all)
	if err != nil || len(spans) == 0 {
		return 0, err
	}
	own := slices.MaxFunc(spans, func(a, b Span) int { return a.To.Compare(b.To) }).series
	if own.periodic {
		return len(r.ofPeriodic(l, own, now, now)), nil
	}
	d := r.ofContinuous(ctx, l, withoutPeriodic(all), own, "", now)
	return len(d.snapshots) + len(d.others), nil
}
