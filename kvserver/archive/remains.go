package archive

import (
	"context"
	"slices"
	"strings"
	"time"
)

// HistoryWithRemains is History, followed by the series that was written last if that has no snapshot. Nothing can be
// restored from such remains, but they show that a cluster has existed, where it ran, and how far it got.
func HistoryWithRemains(ctx context.Context, store Store) ([]Span, error) {
	l, all, err := listTrimmed(ctx, store)
	if err != nil {
		return nil, err
	}
	spans := spansOf(all)
	emptied, err := l.emptiedPeriodic(ctx, all)
	if err != nil {
		return nil, err
	}
	var last *Span
	for _, s := range append(all, emptied...) {
		if slices.ContainsFunc(spans, func(span Span) bool { return span.series == s }) {
			continue
		}
		if remains := l.remainsOf(s); last == nil || remains.To.After(last.To) {
			last = &remains
		}
	}
	// A location keeps the series of a lost cluster for ever. It must not put the backup of a later one in doubt.
	if last == nil || slices.ContainsFunc(spans, func(span Span) bool { return span.To.After(last.To) }) {
		return spans, nil
	}
	return append(spans, *last), nil
}

// emptiedPeriodic returns the series of an etcd of which only the head is left.
func (l listing) emptiedPeriodic(ctx context.Context, known []*series) (emptied []*series, err error) {
	for _, name := range l.names {
		folder, isHead := strings.CutSuffix(name, "/"+periodicHead)
		if !isHead || !seriesName.MatchString(folder) || slices.ContainsFunc(known, func(s *series) bool { return s.name == folder }) {
			continue
		}
		s := &series{name: folder, periodic: true}
		if s.head, err = readHeadAt(ctx, l.store, name); err != nil {
			return nil, err
		}
		emptied = append(emptied, s)
	}
	return emptied, nil
}

// remainsOf describes a series without a snapshot. If it has no changes either, the time is that of its head in the store.
func (l listing) remainsOf(s *series) Span {
	span := Span{Cluster: s.cluster(), History: s.name, Index: s.tip().last, Term: s.tip().term, series: s}
	span.Periodic, span.Remains = s.periodic, true
	span.takeIdentity()
	if len(s.objects) > 0 {
		span.From, span.To = extent(s.objects, time.Now())
		return span
	}
	head := l.entries[headName(s.name)]
	if s.periodic {
		head = l.entries[s.name+"/"+periodicHead]
	}
	span.From, span.To = head.Modified, head.Modified
	return span
}
