package provision

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/provision/archive"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/step/datasource"
	"muster/provision/inventory"
	"muster/provision/snapshot"
)

// Backups are those of a cluster in all places. Each list has the newest first, except that of the spans.
type Backups struct {
	// Saved are the snapshots of Backup, and Automatic those that operations have saved before a change.
	Saved, Automatic []snapshot.Manifest
	// Scheduled are on the hosts. Their paths have the form HOST:PATH.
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
}

// UnreadPlace is the workstation, a host, or the URL of the backup location.
type UnreadPlace struct {
	Place string
	Err   error
}

// ListBackups reads the workstation, the hosts and a backup location, unless its URL is empty.
func ListBackups(ctx context.Context, cluster *inventory.Cluster, o Options, place archive.Place) *Backups {
	all := &Backups{}
	var location error
	var reading sync.WaitGroup
	if place.URL != "" {
		reading.Go(func() { location = all.readLocation(ctx, cluster, o, place) })
	}
	var err error
	if all.Saved, all.Automatic, err = collector.WorkstationSnapshots(cluster, BackupDir(cluster)); err != nil {
		all.Unread = append(all.Unread, UnreadPlace{"this workstation", err})
	}
	all.readHosts(ctx, cluster, o)
	all.ClusterID = cmp.Or(all.ClusterID, collector.ReadLedger(cluster).Value.ClusterID)
	if reading.Wait(); location != nil {
		all.Unread = append(all.Unread, UnreadPlace{place.URL, location})
	}
	return all
}

func (b *Backups) readLocation(ctx context.Context, cluster *inventory.Cluster, o Options, place archive.Place) error {
	err := withArchiveOf(ctx, cluster, o, place, func(r archive.Reader) error {
		spans, stored, err := listArchive(ctx, cluster, r)
		for _, s := range stored {
			m := snapshot.Manifest{File: s.Name, Path: strings.TrimSuffix(place.URL, "/") + "/" + s.Name, Time: s.Time}
			m.Size, m.Revision = s.Size, s.Revision
			b.Stored = append(b.Stored, m)
		}
		if b.Spans = archive.Restorable(spans); len(b.Spans) < len(spans) {
			b.Remains = &spans[len(spans)-1]
		}
		return err
	})
	if snapshot.Sort(b.Stored); errors.Is(err, datasource.ErrEmpty) {
		return nil
	}
	return err
}

func (b *Backups) readHosts(ctx context.Context, cluster *inventory.Cluster, o Options) {
	if !cluster.Backup.IsScheduled() {
		return
	}
	o = o.withDefaults()
	s, err := beginWithoutKeys("backup", cluster, o)
	if err != nil {
		b.Unread = append(b.Unread, UnreadPlace{"the hosts", err})
		return
	}
	defer finish(s, o)
	failed, found := reach(ctx, s.Run), make([][]collector.Snapshot, len(s.Hosts))
	var reading sync.WaitGroup
	for i, h := range s.Hosts {
		reading.Go(func() {
			read := collector.ReadScheduled(ctx, cluster, collector.TargetHost(h))
			if found[i], failed[i] = read.Value, cmp.Or(failed[i], read.Err()); failed[i] == nil && len(found[i]) > 0 {
				_ = converge.ReadFactsWithoutBinaries(ctx, h) // the ledger has the ID of the cluster, too
			}
		})
	}
	reading.Wait()
	var joined time.Time
	for i, h := range s.Hosts {
		if failed[i] != nil {
			b.Unread = append(b.Unread, UnreadPlace{h.Name, failed[i]})
		}
		if record := h.Facts.Record; record.ClusterID != "" && !record.Joined.Before(joined) { // a host may have missed a restore
			b.ClusterID, joined = record.ClusterID, record.Joined
		}
	}
	b.Scheduled = collector.OnHosts(found...)
}

// NewestSnapshot returns the snapshot of the present history with the most writes, outside the backup location.
// Among equal ones it prefers one on the workstation.
func (b *Backups) NewestSnapshot() (snapshot.Manifest, error) {
	all := slices.Concat(b.Saved, b.Automatic, b.Scheduled)
	present := slices.DeleteFunc(slices.Clone(all), func(m snapshot.Manifest) bool { return b.ClusterID != "" && m.ClusterID != b.ClusterID })
	if len(present) == 0 {
		cause := "there is no backup"
		if len(all) > 0 {
			cause = "all snapshots are of another history than the present one"
		}
		return snapshot.Manifest{}, hint.Add(errors.New(cause), "save one with muster backup, or pass one that muster backup list shows")
	}
	// Revisions alone would mislead after a cluster was created again with the same ID.
	newest := slices.MaxFunc(present, func(x, y snapshot.Manifest) int {
		return cmp.Or(x.Time.Compare(y.Time), cmp.Compare(x.Revision, y.Revision))
	})
	return present[slices.IndexFunc(present, func(m snapshot.Manifest) bool {
		return m.Revision == newest.Revision && m.Hash == newest.Hash
	})], nil
}
