package archive

import (
	"cmp"
	"slices"
	"time"

	"muster/kvserver/report"
)

// Name returns the name of the history that the span is a part of.
func (s Span) Name() string { return cmp.Or(s.History, s.Cluster) }

// ShortID returns the end of the name of a history, by which people choose it.
func ShortID(name string) string { return name[max(0, len(name)-6):] }

// Restorable returns the spans without the remains of a history that has lost its snapshots.
func Restorable(spans []Span) []Span {
	return slices.DeleteFunc(slices.Clone(spans), func(s Span) bool { return s.Remains })
}

// Candidates returns the last span of each history that may have the state at a time, in the
// order of the spans. A zero time is the newest state. A history that a restore had replaced by
// then is no candidate.
func Candidates(spans []Span, at time.Time) []Span {
	at = report.ExactTime(spans, Span.bounds, at)
	var found []Span
	for _, s := range spans {
		replaced := !s.Replaced.IsZero() && (at.IsZero() || !s.Replaced.After(at))
		if replaced || !at.IsZero() && s.From.After(at) {
			continue
		}
		found = append(slices.DeleteFunc(found, func(earlier Span) bool { return earlier.Name() == s.Name() }), s)
	}
	return found
}

func (s Span) bounds() (from, to time.Time) { return s.From, s.To }

// Named returns the spans of the history with a name, or else of the histories with that short ID,
// cluster ID or origin. A history that is asked for by its name counts as not replaced.
func Named(spans []Span, name string) []Span {
	named := slices.DeleteFunc(slices.Clone(spans), func(s Span) bool { return s.Name() != name })
	if len(named) == 0 {
		named = slices.DeleteFunc(slices.Clone(spans), func(s Span) bool { return ShortID(s.Name()) != name && s.Cluster != name && s.Origin != name })
	}
	for i := range named {
		named[i].Replaced = time.Time{}
	}
	return named
}

// MarkReplaced sets Span.Replaced from the IDs of clusters, each of which a restore has replaced
// by a later one. Backups of earlier releases do not record that.
func MarkReplaced(spans []Span, succession []string) {
	for i, s := range spans {
		at := slices.Index(succession, s.Cluster)
		if at < 0 || !s.Replaced.IsZero() {
			continue
		}
		for _, later := range spans {
			goesOn := func(other Span) bool { return other.Name() == s.Name() && !other.To.Before(later.From) }
			isHeadless := later.Revision == 0 && !later.Remains
			if isHeadless && slices.Contains(succession[at+1:], later.Cluster) && !slices.ContainsFunc(spans, goesOn) {
				spans[i].Replaced = later.From
				break
			}
		}
	}
}
