package diagnosis

import (
	"cmp"
	"errors"

	"muster/provision/base/reading"
	"muster/provision/internal/catalog"
)

// Catalog returns the backups in all places. The location is missing unless a finding depends on it.
func (e Evidence) Catalog() catalog.Catalog {
	all := e.snapshots(anySnapshots)
	if b := e.Backup(); b != nil {
		all = all.WithLocation(b.To, b.Spans, e.Store.Err())
	}
	return all
}

// earlierSnapshots returns those on the workstation, and those on the hosts that were listed before the members were read.
func (e Evidence) earlierSnapshots() catalog.Catalog {
	return e.snapshots(func(h Host) Reading[[]catalog.Entry] { return h.Scheduled })
}

func (e Evidence) snapshots(onHost func(Host) Reading[[]catalog.Entry]) (all catalog.Catalog) {
	add := func(place catalog.Place, listed Reading[[]catalog.Entry]) {
		if entries, ok := listed.Get(); ok {
			all = all.With(place, entries, nil)
		} else {
			all = all.With(place, nil, listed.Err())
		}
	}
	for _, h := range e.Hosts {
		add(catalog.Place{Kind: catalog.Host, Name: h.Name}, onHost(h))
	}
	add(catalog.Local, e.Snapshots)
	return all
}

func anySnapshots(h Host) Reading[[]catalog.Entry] {
	switch {
	case h.Scheduled.Asked():
		return h.Scheduled
	case h.Settings.Present() || h.LaterScheduled.Asked():
		return h.LaterScheduled
	}
	return reading.Without[[]catalog.Entry](errors.New(cmp.Or(h.Settings.Reason(), h.Facts.Reason(), "the snapshots were not listed")))
}
