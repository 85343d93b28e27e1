package archive

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"muster/kvserver/report"
)

// Span is a time for which an archive has every state.
type Span struct {
	Cluster string    `json:"cluster"` // ID, hexadecimal
	From    time.Time `json:"from"`
	To      time.Time `json:"to"` // of the last write
	// Index is that of the newest entry of the raft log.
	Index     uint64 `json:"index"`
	Snapshots int    `json:"snapshots"`

	// History names the history that the span is a part of. It is the folder of its first series.
	History string `json:"history"`
	// Origin is the ID that the data got when its cluster was created or restored, in hexadecimal.
	// Revision is the highest one that the series is known to have had. Both are empty for a
	// series without a head.
	Origin   string `json:"origin,omitempty"`
	Revision int64  `json:"revision,omitempty"`
	// Keys is their number at the end of the span; nil if it is unknown.
	Keys *int64 `json:"keys,omitempty"`
	// Replaced is when the backup of a restored cluster begins that has replaced this history.
	Replaced time.Time `json:"replaced,omitzero"`
	// Broken reports that the history went on after To, and that the next entries are missing.
	Broken bool `json:"broken,omitempty"`
	// Term is that of the entry Index.
	Term uint64 `json:"term,omitempty"`
	// Lineage, Endpoints, Token and ClusterName are those of the head. The JSON form of a span is report.Span.
	Lineage     report.Lineage `json:"lineage,omitzero"`
	Endpoints   string         `json:"endpoints,omitempty"`
	Token       string         `json:"token,omitempty"`
	ClusterName string         `json:"clusterName,omitempty"`
	// Periodic reports that the span has only the states of its snapshots, which the hosts of an etcd have
	// sent, or the retention has left.
	Periodic bool `json:"periodic,omitempty"`
	// Remains reports a series without a snapshot, which has no state. Only HistoryWithRemains returns one.
	Remains bool `json:"remains,omitempty"`

	series  *series
	objects []object // snapshots first
}

// Stored returns the snapshots of the span, the oldest first.
func (s Span) Stored() (all []report.Stored) {
	for _, o := range s.objects[:s.Snapshots] {
		stored := report.Stored{Name: o.name, History: s.History, Time: o.time, Size: o.size}
		if s.series.periodic {
			stored.Revision = int64(o.last)
		}
		all = append(all, stored)
	}
	return all
}

// History returns the spans of an archive, the oldest first. There is more than one if the
// cluster was restored or created again, if objects are missing, or if the store was unreachable
// for so long that the log did not reach back.
func History(ctx context.Context, store Store) ([]Span, error) {
	_, all, err := listTrimmed(ctx, store)
	return spansOf(all), err
}

// listTrimmed is listSeries without the parts that failed uploads have left at the ends of the spans.
func listTrimmed(ctx context.Context, store Store) (listing, []*series, error) {
	l, all, err := listSeries(ctx, store)
	var checks sync.WaitGroup
	for _, s := range all {
		if !s.periodic {
			checks.Go(func() { l.trimEnds(ctx, s) })
		}
	}
	checks.Wait()
	return l, all, err
}

func allSeries(ctx context.Context, store Store) ([]*series, error) {
	_, all, err := listSeries(ctx, store)
	return all, err
}

func listSeries(ctx context.Context, store Store) (listing, []*series, error) {
	l, err := newListing(ctx, store)
	if err != nil {
		return l, nil, err
	}
	all, err := readSeries(ctx, store, l.names)
	if slices.ContainsFunc(all, func(s *series) bool { return s.head != nil && s.head.Index > s.tip().last }) {
		l, err = newListing(ctx, store) // the leader may have written since the list was made
	}
	if err != nil {
		return l, nil, err
	}
	l.fill(all)
	periodic, err := l.readPeriodic(ctx)
	return l, append(all, periodic...), err
}

// spansOf returns the spans of all series, and relates them to each other.
func spansOf(all []*series) []Span {
	all = slices.DeleteFunc(slices.Clone(all), func(s *series) bool { return len(s.objects) == 0 })
	slices.SortFunc(all, func(a, b *series) int {
		return cmp.Or(cmp.Compare(a.tip().last, b.tip().last), a.tip().time.Compare(b.tip().time))
	})
	var histories [][]Span
	for _, s := range all {
		own := s.spans()
		at := slices.IndexFunc(histories, func(h []Span) bool { return s.continues(h[len(h)-1].series) })
		switch {
		case at >= 0:
			histories[at][len(histories[at])-1].Broken = true
			for i := range own {
				own[i].History = histories[at][0].History
			}
			histories[at] = append(histories[at], own...)
		case len(own) > 0:
			histories = append(histories, own)
		}
	}
	for _, h := range histories {
		replaced := replacedAt(h, histories)
		for i := range h {
			h[i].Replaced = replaced
		}
	}
	spans := slices.Concat(histories...)
	slices.SortStableFunc(spans, func(a, b Span) int { return a.From.Compare(b.From) })
	return spans
}

// replacedAt returns when the first history begins that has replaced one. A cluster that has
// written afterwards is not replaced: the other one may have been a drill.
func replacedAt(history []Span, all [][]Span) (at time.Time) {
	last := history[len(history)-1]
	for _, other := range all {
		begins := other[0].From
		replaces := slices.ContainsFunc(other, func(s Span) bool {
			return s.series.head != nil && slices.Contains(s.series.head.Replaces, last.Cluster)
		})
		if replaces && last.To.Before(begins) && (at.IsZero() || begins.Before(at)) {
			at = begins
		}
	}
	return at
}

// spans returns the parts of the series that can be restored, in the order of the log.
func (s *series) spans() []Span {
	if s.periodic {
		return []Span{s.periodicSpan()}
	}
	logs := slices.DeleteFunc(slices.Clone(s.objects), func(o object) bool { return o.snapshot || o.unreadable || o.last <= s.thinned.index })
	// Of the logs that begin at one entry, the longest is the upload that has succeeded.
	slices.SortStableFunc(logs, func(a, b object) int { return cmp.Or(cmp.Compare(a.first, b.first), cmp.Compare(b.last, a.last)) })
	var all []Span
	for _, o := range s.objects {
		if !o.snapshot || o.unreadable {
			continue
		}
		if s.thinned.has(o) {
			if len(all) == 0 {
				all = append(all, Span{Cluster: s.cluster(), History: s.name, Periodic: true, series: s})
			}
			all[0].Index, all[0].Term = o.last, o.term
		} else if len(all) == 0 || o.last > all[len(all)-1].Index {
			span := Span{Cluster: s.cluster(), History: s.name, Index: o.last, Term: o.term, series: s}
			for ; len(logs) > 0 && logs[0].first <= span.Index+1; logs = logs[1:] {
				if logs[0].last > span.Index {
					span.Index, span.Term = logs[0].last, logs[0].term
					span.add(logs[0])
				}
			}
			all = append(all, span)
		}
		all[len(all)-1].add(o)
	}
	for i := range all {
		all[i].From, all[i].To = extent(all[i].objects, time.Now())
		all[i].Broken = all[i].Index < s.tip().last
		all[i].takeIdentity()
		if h := s.head; h != nil {
			if all[i].Broken = all[i].Broken || all[i].Index < h.Index; !all[i].Broken {
				all[i].Keys = h.Keys
			}
		}
	}
	return all
}

// takeIdentity fills in whose data the series of a span has, and how far that has got.
func (s *Span) takeIdentity() {
	if h := s.series.head; h != nil {
		s.Lineage, s.Revision, s.Endpoints, s.Token, s.ClusterName = h.Lineage, h.Revision, h.Endpoints, h.Token, h.Name
	}
	origin := s.Lineage.ID
	if s.series.periodic { // etcd has no such ID, so the number of the series tells the lives of a cluster apart
		origin = s.series.number()
	}
	if origin != 0 {
		s.Origin = strconv.FormatUint(origin, 16)
	}
}

func (s *Span) add(o object) {
	if o.snapshot {
		s.objects = slices.Insert(s.objects, s.Snapshots, o)
		s.Snapshots++
	} else {
		s.objects = append(s.objects, o)
	}
}
