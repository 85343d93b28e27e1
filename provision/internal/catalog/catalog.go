// Package catalog decides which backups belong to a cluster, which of them is the newest, and which one
// contains the state at a time. Every command that names a backup asks it. It is pure: the listers are in
// packages workstation, collector and archive.
package catalog

import (
	"cmp"
	"slices"
	"time"

	"muster/kvserver/report"
	"muster/provision/archive"
	"muster/provision/snapshot"
)

// Kind is a kind of place. Of two backups with the same writes, the one of the earlier kind is preferred.
type Kind int

// The kinds of places.
const (
	Workstation Kind = iota
	Host
	Location
)

// Place is where backups are kept. Name is that of the host, or the URL of the backup location.
type Place struct {
	Kind Kind
	Name string
}

// Local is the workstation.
var Local = Place{Workstation, "this workstation"}

// Entry is a snapshot file, or a recovery window in the backup location.
type Entry struct {
	Place Place `json:"-"`
	// Name is the path of a snapshot, which is HOST:PATH on a host. A window has a Timeline instead.
	Name, Timeline string `json:",omitzero"`
	// Time is that of the newest state, and Position that state, with the cluster ID.
	Time time.Time
	report.Position
	// Written is the modification time of a file on a host, by the clock of that host.
	Written time.Time `json:",omitzero"`
	// Automatic reports a snapshot that an operation has saved, and GivenUp that a restore has then replaced its state.
	Automatic, GivenUp bool `json:",omitzero"`
	// Foreign reports a snapshot of a copy in the directory of its original, or the reverse.
	Foreign bool `json:",omitzero"`

	Manifest snapshot.Manifest `json:"-"`
	Window   archive.Span      `json:"-"`
}

// OfSnapshot returns the entry for a snapshot file.
func OfSnapshot(m snapshot.Manifest) Entry {
	return Entry{Name: m.Path, Time: m.Time, Position: report.Position{Cluster: m.ClusterID, Revision: m.Revision}, Manifest: m}
}

// Unread is a place whose list is incomplete, so it may contain further backups.
type Unread struct {
	Place Place
	Err   error
}

// Catalog contains the backups of all places that were listed.
type Catalog struct {
	Entries []Entry
	Unread  []Unread
}

// With returns the catalog with the result of one more lister.
func (c Catalog) With(place Place, entries []Entry, err error) Catalog {
	c.Entries = slices.Clip(c.Entries)
	for _, e := range entries {
		e.Place = place
		c.Entries = append(c.Entries, e)
	}
	if err != nil {
		c.Unread = append(slices.Clip(c.Unread), Unread{place, err})
	}
	return c
}

// Err returns why the list of a place is incomplete, or nil.
func (c Catalog) Err(place Place) error {
	if at := slices.IndexFunc(c.Unread, func(u Unread) bool { return u.Place == place }); at >= 0 {
		return c.Unread[at].Err
	}
	return nil
}

// Where returns the entries that pass a test. The unread places stay, because theirs might pass it.
func (c Catalog) Where(keep func(Entry) bool) Catalog {
	c.Entries = slices.DeleteFunc(slices.Clone(c.Entries), func(e Entry) bool { return !keep(e) })
	return c
}

// In returns the entries in some kinds of places.
func (c Catalog) In(kinds ...Kind) Catalog {
	return c.Where(func(e Entry) bool { return slices.Contains(kinds, e.Place.Kind) })
}

// Newest returns the restorable backup with the most writes. Within a place the time decides, because revisions
// repeat after a rollback. Between places the revision decides, because their clocks differ.
func (c Catalog) Newest() (newest Entry, found bool) {
	latestFirst := slices.SortedStableFunc(slices.Values(c.Restorable().Entries), func(a, b Entry) int {
		return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(b.Revision, a.Revision), cmp.Compare(a.Name, b.Name))
	})
	seen := map[Place]bool{}
	for _, e := range latestFirst {
		if !found || !seen[e.Place] && e.isBetterThan(newest) {
			newest, found = e, true
		}
		seen[e.Place] = true
	}
	return newest, found
}

func (e Entry) isBetterThan(other Entry) bool {
	return e.Cluster == other.Cluster && cmp.Or(cmp.Compare(e.Revision, other.Revision), cmp.Compare(other.Place.Kind, e.Place.Kind)) > 0
}
