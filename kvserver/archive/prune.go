package archive

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// pruneAndReport only warns of a failure: many keys are not allowed to delete.
func (u *uploader) pruneAndReport(ctx context.Context, series, newest string) {
	switch err := u.inBackground(ctx, "the deletion of old objects", func(ctx context.Context) error { return u.prune(ctx, series, newest) }); {
	case ctx.Err() != nil:
	case err != nil:
		u.Metrics.pruneFailed.Set(1)
		u.Logger.Warn("cannot delete old objects of the continuous backup", "in", u.Place.URL, "error", err,
			"hint", "allow the keys to delete, or give the bucket an expiry rule")
	default:
		u.Metrics.pruneFailed.Set(0)
	}
}

// prune deletes the objects that only states older than Keep need. newest is the snapshot that
// was just written, whose checksum is not in the store yet.
func (u *uploader) prune(ctx context.Context, own, newest string) error {
	l, err := newListing(ctx, u.store)
	if err != nil {
		return err
	}
	all, err := readSeries(ctx, u.store, l.names)
	at := slices.IndexFunc(all, func(s *series) bool { return s.name == own })
	if at < 0 {
		return err
	}
	l.fill(all)
	retention := Retention{Keep: u.Keep, Daily: u.KeepDaily, Monthly: u.KeepMonthly}
	d := retention.ofContinuous(ctx, l, all, all[at], newest, u.Clock.Now())
	if err := u.deleteAll(ctx, d.snapshots); err != nil {
		return err
	}
	for _, name := range d.marks {
		if err := u.store.Put(ctx, name, strings.NewReader("thinned\n")); err != nil {
			return fmt.Errorf("write %s: %w", name, err)
		}
	}
	return u.deleteAll(ctx, d.others)
}

func (u *uploader) deleteAll(ctx context.Context, names []string) error {
	for _, name := range names {
		if err := cmp.Or(ctx.Err(), u.store.Delete(ctx, name)); err != nil {
			return fmt.Errorf("delete %s: %w", name, err)
		}
	}
	return nil
}

func (r Retention) ofContinuous(ctx context.Context, l listing, all []*series, own *series, newest string, now time.Time) deletion {
	var whole []object
	stored := map[string]time.Time{}
	for _, o := range own.objects {
		if o.name == newest || o.snapshot && !own.thinned.has(o) && l.isProven(ctx, own, o) {
			whole, stored[o.name] = append(whole, o), l.entries[o.name].Modified
		}
	}
	base, ok := horizon(whole, stored, now, r.Keep)
	if !ok {
		return deletion{}
	}
	ours, old := expired(l.names, all, base)
	return r.spare(ctx, l, ours, old, now)
}

// expired returns the objects before the oldest snapshot to keep, and their series: those of its own
// history, and of the histories that a restore has replaced by it. Any other history may be the only backup
// of its data, and stays.
func expired(names []string, all []*series, base object) (ours []*series, old []string) {
	spans := spansOf(all)
	at := slices.IndexFunc(spans, func(s Span) bool { return s.series.name == base.cluster })
	if at < 0 {
		return nil, nil
	}
	history, head := spans[at].History, spans[at].series.head
	for _, s := range all {
		isOurs := slices.ContainsFunc(spans, func(span Span) bool {
			replaced := !span.Replaced.IsZero() && head != nil && slices.Contains(head.Replaces, span.Cluster)
			return span.series == s && (span.History == history || replaced)
		})
		if !isOurs {
			continue
		}
		ours = append(ours, s)
		if s.name == base.cluster {
			old = append(old, before(names, base)...)
			continue
		}
		objects := outdated(s.objects, base.time)
		deleted := map[string]bool{}
		for _, o := range objects {
			old, deleted[o.name] = append(old, o.name), true
		}
		if len(objects) < len(s.objects) {
			continue
		}
		for _, name := range names {
			if strings.HasPrefix(name, s.name+"/") && isOwnName(name) && !deleted[name] {
				old = append(old, name)
			}
		}
	}
	return ours, old
}

// before returns the objects of a series that a snapshot makes unnecessary. Snapshots come first:
// if the deletion is interrupted, the remaining objects have no gap.
func before(names []string, base object) []string {
	var snapshots, others []string
	for _, name := range names {
		o, ok := parseObject(strings.Replace(name, unusablePrefix, "/", 1))
		switch {
		case strings.HasPrefix(name, base.cluster+pagePrefix) && name < pageName(base.cluster, base.last):
			others = append(others, name)
		case !ok || o.cluster != base.cluster || o.last > base.last:
		case !o.snapshot:
			others = append(others, name)
		case o.last < base.last || o.time.Before(base.time):
			snapshots = append(snapshots, name)
		}
	}
	return append(snapshots, others...)
}

// keepStopped is how much longer the backup of a cluster is kept that writes nothing any more. It
// may be needed after a restore from it.
const keepStopped = 7 * 24 * time.Hour

// outdated returns the objects that no state since a time needs. A cluster that has written
// nothing for long before goes as a whole.
func outdated(objects []object, since time.Time) []object {
	base, newest := map[string]uint64{}, map[string]time.Time{}
	for _, o := range objects {
		if o.snapshot && !o.time.After(since) {
			base[o.cluster] = o.last
		}
		if o.time.After(newest[o.cluster]) {
			newest[o.cluster] = o.time
		}
	}
	var old []object
	for _, o := range objects {
		if newest[o.cluster].Before(since.Add(-keepStopped)) || o.last < base[o.cluster] || !o.snapshot && o.last == base[o.cluster] {
			old = append(old, o)
		}
	}
	return old
}
