package collector

import (
	"cmp"
	"errors"

	"muster/provision/internal/catalog"
)

// Catalog returns the backups in all places. The location is missing unless a finding depends on it.
func (r *Result) Catalog() catalog.Catalog {
	all := r.Evidence.snapshots(HostReadings.anySnapshots)
	if b := r.Backup; b != nil {
		all = all.WithLocation(b.To, b.Spans, r.Evidence.Store.Err())
	}
	return all
}

func (e Evidence) snapshots(onHost func(HostReadings) Reading[[]catalog.Entry]) catalog.Catalog {
	var all catalog.Catalog
	for _, h := range e.Hosts {
		listed := onHost(h)
		all = all.With(catalog.Place{Kind: catalog.Host, Name: h.Name}, listed.Value, listed.Err())
	}
	return all.With(catalog.Local, e.Snapshots.Value, e.Snapshots.Err())
}

// earlierSnapshots are those that were listed before the member was read. A later one would make it seem rolled back.
func (h HostReadings) earlierSnapshots() Reading[[]catalog.Entry] { return h.Scheduled }

// anySnapshots also accepts the list that comes with the settings.
func (h HostReadings) anySnapshots() Reading[[]catalog.Entry] {
	switch {
	case h.Scheduled.State != NotAsked:
		return h.Scheduled
	case h.Settings.State == Present:
		return h.Settings.Value.Snapshots
	}
	return readingOf[[]catalog.Entry](nil, errors.New(cmp.Or(h.Settings.Error, h.Facts.Error, "the snapshots were not listed")))
}
