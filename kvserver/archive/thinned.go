package archive

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// thinned says that the retention has left only single snapshots of a series before an entry. Without
// this mark a reader could not tell them from a backup that has lost its logs.
type thinned struct {
	name  string
	index uint64
	// until is the time of that entry; zero if nothing else is left of the series.
	until time.Time
}

var thinnedName = regexp.MustCompile(`^([0-9a-f.]+)/thinned-(\d{20})-(\d+)$`)

func newThinned(series string, index uint64, until time.Time) thinned {
	var at int64
	if !until.IsZero() {
		at = until.UnixNano()
	}
	return thinned{fmt.Sprintf("%s/thinned-%020d-%d", series, index, at), index, until}
}

// readThinned gives each series the mark that goes furthest.
func readThinned(names []string, all []*series) {
	for _, name := range names {
		m := thinnedName.FindStringSubmatch(name)
		if m == nil {
			continue
		}
		mark := thinned{name: name}
		mark.index, _ = strconv.ParseUint(m[2], 10, 64)
		if at, _ := strconv.ParseInt(m[3], 10, 64); at > 0 {
			mark.until = time.Unix(0, at)
		}
		if i := slices.IndexFunc(all, func(s *series) bool { return s.name == m[1] }); i >= 0 && mark.index > all[i].thinned.index {
			all[i].thinned = mark
		}
	}
}

func (t thinned) has(o object) bool { return o.snapshot && o.last < t.index }

// covers reports whether a time is one for which only a snapshot was meant to stay. Zero is the newest state.
func (t thinned) covers(at time.Time) bool {
	return t.until.IsZero() || !at.IsZero() && at.Before(t.until)
}

// deletion has three steps. If it is interrupted, the remaining objects have no gap without a mark.
type deletion struct{ snapshots, marks, others []string }

// spare takes the snapshots of past days and months out of the expired objects of some series.
func (r Retention) spare(ctx context.Context, l listing, ours []*series, old []string, now time.Time) (d deletion) {
	goes := map[string]bool{}
	for _, name := range old {
		goes[name] = true
	}
	var all []candidate
	for _, s := range ours {
		for _, o := range s.objects {
			if r.Daily+r.Monthly > 0 && o.snapshot && (!o.sized || o.size > 0) {
				proven := s.thinned.has(o) || l.isProven(ctx, s, o) // the checksums go with the logs
				all = append(all, candidate{o, l.entries[o.name].Modified, goes[o.name], proven})
			}
		}
	}
	kept := r.kept(all, now)
	var stale []string
	for _, s := range ours {
		mark := s.markAfter(goes, kept)
		if mark.name != "" {
			kept[headName(s.name)] = true
			if mark.name != s.thinned.name {
				d.marks = append(d.marks, mark.name)
			}
		}
		for _, name := range l.names {
			if strings.HasPrefix(name, s.name+"/thinned-") && thinnedName.MatchString(name) && name != mark.name {
				stale = append(stale, name)
			}
		}
	}
	for _, name := range old {
		switch o, _ := parseObject(name); {
		case kept[name] || thinnedName.MatchString(name):
		case o.snapshot:
			d.snapshots = append(d.snapshots, name)
		default:
			d.others = append(d.others, name)
		}
	}
	d.others = append(d.others, stale...)
	return d
}

// markAfter returns the mark that a series needs after a deletion, if any. A mark never goes back: a longer
// retention does not bring back the logs.
func (s *series) markAfter(goes, kept map[string]bool) thinned {
	mark := s.thinned
	if slices.ContainsFunc(s.objects, func(o object) bool { return kept[o.name] }) {
		next := newThinned(s.name, s.tip().last+1, time.Time{})
		if at := slices.IndexFunc(s.objects, func(o object) bool { return o.snapshot && !goes[o.name] }); at >= 0 {
			next = newThinned(s.name, s.objects[at].last, s.objects[at].time)
		}
		if next.index > mark.index {
			return next
		}
		return mark
	}
	if slices.ContainsFunc(s.objects, func(o object) bool { return mark.has(o) && !goes[o.name] }) {
		return mark
	}
	return thinned{}
}
