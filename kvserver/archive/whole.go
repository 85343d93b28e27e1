package archive

import (
	"context"
	"errors"
	"slices"

	"muster/kvserver/internal/backup/objectstore"
)

// In some stores a failed upload leaves a part of an object. This file tells those from whole ones
// without reading the backup.

const (
	// pagesSearched cover the time that the upload of a snapshot can take.
	pagesSearched = 32
	// largestProbed is the size up to which a list reads an object that has no checksum.
	largestProbed = 32 << 20
)

// listing is the objects of a store at one time.
type listing struct {
	store   Store
	names   []string
	entries map[string]objectstore.Entry // empty for the Store of another package
}

func newListing(ctx context.Context, store Store) (l listing, err error) {
	l = listing{store: store, entries: map[string]objectstore.Entry{}}
	detailed, ok := store.(objectstore.Store)
	if !ok {
		l.names, err = list(ctx, store)
		return l, err
	}
	found, err := entries(ctx, detailed, "", "")
	for _, e := range found {
		l.names, l.entries[e.Name] = append(l.names, e.Name), e
	}
	return l, err
}

// fill gives the series their objects, with the sizes.
func (l listing) fill(all []*series) {
	bySeries := map[string][]object{}
	for _, o := range parseObjects(l.names) {
		o.size, o.sized = l.entries[o.name].Size, !l.entries[o.name].Modified.IsZero()
		bySeries[o.cluster] = append(bySeries[o.cluster], o)
	}
	for _, s := range all {
		s.objects = bySeries[s.name]
	}
}

// writtenSize returns the size that the leader has recorded after the upload of an object.
func (l listing) writtenSize(ctx context.Context, s *series, o object) (size int64, known bool) {
	var sums []checksum
	if s.head != nil {
		sums = s.head.Checksums
	}
	pages := pagesFrom(l.names, o)
	for i := 0; ; i++ {
		if at := slices.IndexFunc(sums, func(c checksum) bool { return c.Name == o.name }); at >= 0 {
			return sums[at].Size, true
		}
		var p page
		if i == min(len(pages), pagesSearched) || errors.Is(readJSON(ctx, l.store, pages[i], &p), objectstore.ErrUnavailable) {
			return 0, false
		}
		sums = p.Checksums
	}
}

// isProven reports whether a snapshot may replace older objects. A leader that may not read has
// no head, and can only tell an empty object.
func (l listing) isProven(ctx context.Context, s *series, o object) bool {
	if size, known := l.writtenSize(ctx, s, o); known {
		return !o.sized || o.size == size
	}
	return s.head == nil && (!o.sized || o.size > 0)
}

// isPart is false if that is unknown: the last object of a killed leader is whole, and has no checksum.
func (l listing) isPart(ctx context.Context, s *series, o object) bool {
	if !o.sized || o.size == 0 {
		return o.sized
	}
	if size, known := l.writtenSize(ctx, s, o); known {
		return o.size < size
	}
	readable := !o.encrypted() && o.size <= largestProbed
	return readable && errors.As(readThrough(ctx, l.store, o, nil), new(unreadableError))
}

// trimEnds excludes the parts of objects from which the spans of a series would get their times.
func (l listing) trimEnds(ctx context.Context, s *series) {
	checked := map[string]bool{}
	for again := true; again && ctx.Err() == nil; {
		again = false
		for _, span := range s.spans() {
			if span.Periodic { // the retention has chosen whole ones
				continue
			}
			for _, o := range []object{span.objects[0], span.objects[span.Snapshots-1], span.objects[len(span.objects)-1]} {
				if !checked[o.name] && l.isPart(ctx, s, o) {
					s.objects[slices.Index(s.objects, o)].unreadable, again = true, true
				}
				checked[o.name] = true
			}
		}
	}
}
