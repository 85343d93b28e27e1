package provision

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"muster/provision/archive"
	"muster/provision/hint"
	"muster/provision/internal/catalog"
	"muster/provision/inventory"
	"muster/provision/snapshot"
)

// Backups are those of a cluster in all places. Each list has the newest first, except that of the spans.
type Backups struct {
	// Saved are the snapshots of Backup, and Automatic those that operations have saved before a change.
	// A host keeps the latest of those, too.
	Saved, Automatic []snapshot.Manifest
	// Scheduled are on the hosts. A path on a host has the form HOST:PATH.
	Scheduled []snapshot.Manifest
	// Spans are the times that the backup location can restore, and Stored its snapshots. The paths of those are URLs.
	Spans  []archive.Span
	Stored []snapshot.Manifest
	// Remains is the history that was written to the location last, if it has no snapshot; otherwise nil.
	Remains *archive.Span
	// ClusterID is that of the present history, by the hosts or else by the ledger; empty if it is unknown.
	ClusterID string
	// Unread has an error for each place that cannot be read.
	Unread []UnreadPlace

	// current is the part of the catalog that belongs to the present cluster.
	current catalog.Catalog
}

// UnreadPlace is the workstation, a host, or the URL of the backup location.
type UnreadPlace struct {
	Place string
	Err   error
}

// ListBackups reads the workstation, the hosts and a backup location, unless its URL is empty.
func ListBackups(ctx context.Context, cluster *inventory.Cluster, o Options, place archive.Place) *Backups {
	var location catalog.Catalog
	var stored []archive.Stored
	var reading sync.WaitGroup
	if place.URL != "" {
		reading.Go(func() { location, stored = readLocation(ctx, cluster, o, place) })
	}
	all, current := listSnapshots(ctx, cluster, o)
	reading.Wait()
	b := backupsOf(catalog.Catalog{Entries: append(all.Entries, location.Entries...), Unread: append(all.Unread, location.Unread...)}, current)
	for _, s := range stored {
		m := snapshot.Manifest{File: s.Name, Path: strings.TrimSuffix(place.URL, "/") + "/" + s.Name, Time: s.Time}
		m.Size, m.Revision = s.Size, s.Revision
		b.Stored = append(b.Stored, m)
	}
	snapshot.Sort(b.Stored)
	return b
}

// backupsOf sorts a catalog into the lists.
func backupsOf(all catalog.Catalog, current catalog.Cluster) *Backups {
	b := &Backups{ClusterID: current.ID, Spans: all.Restorable().Windows(), current: all.Current(current)}
	shared := map[string]bool{} // hosts can share the directory
	for _, e := range all.Entries {
		switch file := e.Manifest.Member + "/" + e.Manifest.File; {
		case e.Window.Remains:
			b.Remains = &e.Window
		case e.Automatic:
			b.Automatic = append(b.Automatic, e.Manifest)
		case e.Place.Kind == catalog.Host && !shared[file]:
			b.Scheduled, shared[file] = append(b.Scheduled, e.Manifest), true
		case e.Place == catalog.Local:
			b.Saved = append(b.Saved, e.Manifest)
		}
	}
	for _, list := range [][]snapshot.Manifest{b.Saved, b.Automatic, b.Scheduled} {
		snapshot.Sort(list)
	}
	for _, u := range all.Unread {
		b.Unread = append(b.Unread, UnreadPlace{u.Place.Name, u.Err})
	}
	return b
}

// NewestSnapshot returns the snapshot of the present history with the most writes, outside the backup location.
// Among equal ones it prefers one on the workstation. It needs the result of ListBackups.
func (b *Backups) NewestSnapshot() (snapshot.Manifest, error) {
	listed := slices.Concat(b.Saved, b.Automatic, b.Scheduled)
	isListed := func(e catalog.Entry) bool {
		return slices.ContainsFunc(listed, func(m snapshot.Manifest) bool { return m.Path == e.Name })
	}
	if newest, found := b.current.Where(isListed).Newest(); found {
		return newest.Manifest, nil
	}
	cause := "there is no backup"
	if len(listed) > 0 {
		cause = "all snapshots are of another timeline than the present one"
	}
	return snapshot.Manifest{}, hint.Add(errors.New(cause), "save one with muster backup, or pass one that muster backup list shows")
}
