package archive

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// prune deletes what only states before a time need.
func (u *uploader) prune(ctx context.Context, before time.Time) error {
	names, err := list(ctx, u.store)
	if err != nil {
		return err
	}
	for _, name := range expired(names, readSeries(ctx, u.store, names), u.next.cluster, before) {
		if err := u.store.Delete(ctx, name); err != nil {
			return fmt.Errorf("delete %s: %w", name, err)
		}
	}
	return nil
}

// expired returns the objects that the leader of a series deletes: those of its own history, and
// of the histories that a restore has replaced by it. Any other history may be the only backup
// of its data, and stays.
func expired(names []string, all []*series, own string, before time.Time) []string {
	spans := spansOf(all)
	at := slices.IndexFunc(spans, func(s Span) bool { return s.series.name == own })
	if at < 0 {
		return nil
	}
	history, head := spans[at].History, spans[at].series.head
	var old []string
	for _, s := range all {
		ours := slices.ContainsFunc(spans, func(span Span) bool {
			replaced := !span.Replaced.IsZero() && head != nil && slices.Contains(head.Replaces, span.Cluster)
			return span.series == s && (span.History == history || replaced)
		})
		if !ours {
			continue
		}
		objects := outdated(s.objects, before)
		for _, o := range objects {
			old = append(old, o.name)
		}
		if len(objects) < len(s.objects) {
			continue
		}
		for _, name := range names {
			if name == headName(s.name) || strings.HasPrefix(name, s.name+verifiedPrefix) {
				old = append(old, name)
			}
		}
	}
	return old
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
