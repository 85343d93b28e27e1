package archive

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/kvserver/hint"
	"muster/kvserver/report"
)

// Point says which state of an archive is wanted.
type Point struct {
	// At is the time; zero for the newest state.
	At time.Time
	// History is a Span.History; empty if the archive has only one that fits.
	History string
}

// errEmpty is returned for a place without a backup.
var errEmpty = errors.New("there is no backup")

// named returns the spans of the point's history, or all. There is at least one.
func (p Point) named(all []Span) ([]Span, error) {
	if len(all) == 0 {
		return nil, hint.Add(errEmpty, "check the backup location, and that the cluster has written its first backup")
	}
	named := slices.DeleteFunc(slices.Clone(all), func(s Span) bool { return p.History != "" && s.History != p.History })
	if len(named) == 0 {
		return nil, hint.Add(fmt.Errorf("the backup has no timeline %s", p.History), "use one of these: %s", describe(histories(all)))
	}
	return named, nil
}

// resolve returns the span that has the state, and the time of that state.
func (p Point) resolve(all []Span) (Span, time.Time, error) {
	all, err := p.named(all)
	if err != nil {
		return Span{}, p.At, err
	}
	at := report.ExactTime(all, Span.bounds, p.At)
	begun := func(s Span) bool { return at.IsZero() || !s.From.After(at) }
	fitting := slices.DeleteFunc(histories(all), func(h []Span) bool {
		replaced := p.History == "" && !h[0].Replaced.IsZero() && (at.IsZero() || !h[0].Replaced.After(at))
		return replaced || !slices.ContainsFunc(h, begun)
	})
	if len(fitting) == 0 {
		return Span{}, at, hint.Add(fmt.Errorf("the backup does not go back to %s", at.Format(time.RFC3339)), "use a time from %s on",
			all[0].From.Format(time.RFC3339))
	}
	last := fitting[len(fitting)-1]
	for _, h := range fitting[:len(fitting)-1] {
		if !h[len(h)-1].To.Before(last[0].From) || h[0].series.succeeds(last[0].series) {
			return Span{}, at, hint.Add(fmt.Errorf("the clusters %s and %s both write their backup to this location", h[0].History, last[0].History),
				"choose one with --history: %s", describe(fitting))
		}
	}
	i := len(last) - 1
	if !at.IsZero() {
		i = nearestBefore(last, func(s Span) time.Time { return s.anchor(at).time }, at)
	}
	span := last[i]
	if !span.Broken || !at.IsZero() && !at.After(span.To) || span.Periodic && span.series.thinned.covers(at) {
		return span, at, nil
	}
	return Span{}, at, gapAfter(last[i], last[i+1:])
}

func (s Span) bounds() (from, to time.Time) { return s.From, s.To }

// gapError is returned for a time behind the end of a broken span.
type gapError struct {
	error
	before Span
}

func gapAfter(before Span, after []Span) error {
	end := before.To.UTC().Format(time.RFC3339Nano)
	if len(after) == 0 {
		return hint.Add(gapError{fmt.Errorf("the backup lacks the writes after %s: an object is missing or damaged", end), before},
			report.RestoreAt+" the state before them", end)
	}
	next := after[0].From.UTC().Format(time.RFC3339Nano)
	return hint.Add(gapError{fmt.Errorf("the backup has no states between %s and %s", end, next), before}, "pass --at %s or --at %s", end, next)
}

// histories returns the spans of each history in the order of the log, the history that began
// last at the end.
func histories(spans []Span) [][]Span {
	var all [][]Span
	for _, s := range spans {
		at := slices.IndexFunc(all, func(h []Span) bool { return h[0].History == s.History })
		if at < 0 {
			at, all = len(all), append(all, nil)
		}
		all[at] = append(all[at], s)
	}
	for _, h := range all {
		slices.SortStableFunc(h, func(a, b Span) int { return cmp.Compare(a.Index, b.Index) })
	}
	return all
}

func describe(histories [][]Span) string {
	var all []string
	for _, h := range histories {
		last := h[len(h)-1]
		text := fmt.Sprintf("%s (%s to %s", last.History, h[0].From.Format(time.RFC3339), last.To.Format(time.RFC3339))
		if last.Revision > 0 {
			text += fmt.Sprintf(", revision %d", last.Revision)
		}
		all = append(all, text+")")
	}
	return strings.Join(all, ", ")
}

// anchor returns the last object that belongs to the state at a time as a whole; the first object
// for a time before the span.
func (s Span) anchor(at time.Time) object {
	if len(s.objects) == 0 {
		return object{}
	}
	return s.objects[max(0, nearestBefore(s.objects, object.when, at))]
}

// leadingTo returns the objects that lead to the state at a time in the span, a snapshot first.
// A zero time is the newest state.
func (s Span) leadingTo(at time.Time) []object {
	var chosen []object
	anchor := s.anchor(at)
	for _, o := range s.objects {
		switch {
		case o.snapshot && (at.IsZero() || chosen == nil || o.last < anchor.last || o.last == anchor.last && !o.time.After(at)):
			chosen = []object{o}
		case !o.snapshot && o.last > chosen[0].last:
			chosen = append(chosen, o)
		}
	}
	return chosen
}
