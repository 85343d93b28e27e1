package diagnosis

import (
	"slices"

	"muster/kvserver/report"
	"muster/provision/internal/catalog"
)

// Records returns what the members, the hosts and the state file say of the identity of the cluster.
func (o Observation) Records() catalog.Records {
	w := o.Workstation
	records := catalog.Records{Ledger: catalog.Record{ClusterID: w.ClusterID, Since: w.Since, Replaces: w.Replaced}}
	for _, h := range o.Hosts {
		record := catalog.Record{ClusterID: h.ClusterID, Since: h.Joined, Foreign: h.Mismatch != nil}
		if !h.Unfinished.NoHistory {
			record.Replaces = h.Replaces
		}
		if records.Serving == "" && h.Member.Serves {
			records.Serving = h.Member.ClusterID
		}
		records.Hosts = append(records.Hosts, record)
	}
	return records
}

// location returns the catalog of the backup location.
func (d *diagnosis) location() (all catalog.Catalog) {
	if d.Backup == nil {
		return all
	}
	return all.WithLocation(d.Backup.To, d.Backup.Spans, nil)
}

// sinceReset returns the windows that have begun since the operator deleted the last cluster.
func (d *diagnosis) sinceReset(windows catalog.Catalog) catalog.Catalog {
	return windows.Current(catalog.Cluster{Deleted: d.Workstation.Deleted})
}

// backupsOf returns the backups that belong to the cluster of some known sources. A place or a directory
// can also have backups of other clusters. Those are the last resort.
func (d *diagnosis) backupsOf(known []Source) []Source {
	known = slices.Clone(known)
	for _, h := range d.hosts {
		described := slices.ContainsFunc(known, func(s Source) bool { return s.Holds.Cluster == h.ClusterID })
		if h.ClusterID != "" && h.Mismatch == nil && !described && !d.replaced(h.ClusterID) {
			known = append(known, newSource(Witness, "", report.Position{Cluster: h.ClusterID}))
		}
	}
	ours, others := d.timelines(known)
	ours = append(ours, d.snapshots(slices.Concat(known, ours))...)
	if len(ofKind(slices.Concat(known, ours), Copy, Continuous, File)) > 0 {
		return ours
	}
	if earlier := slices.DeleteFunc(slices.Clone(others), func(s Source) bool { return !d.replaced(s.Holds.Cluster) }); len(earlier) > 0 {
		return earlier
	}
	// Only the ID shows that the snapshot on a host is from before a restore.
	wanted := d.Snapshots.Where(func(e catalog.Entry) bool { return !e.Automatic || e.Place == catalog.Local || !d.replaced(e.Cluster) })
	if saved, found := wanted.Current(catalog.Cluster{}).Newest(); found && len(others) == 0 {
		s, id := newSource(File, saved.Name, saved.Position), saved.Cluster
		s.unproven = id == "" || !d.replaced(id) && !slices.ContainsFunc(known, func(k Source) bool { return k.Holds.Cluster == id })
		return []Source{s}
	}
	return others
}

// timelines returns the end of each timeline in the continuous backup that no restore has replaced.
func (d *diagnosis) timelines(known []Source) (ours, others []Source) {
	all := d.location()
	own := all.Descendants(func(e catalog.Entry) bool {
		return slices.ContainsFunc(known, func(s Source) bool { return related(s.Holds, catalog.HeadOf(e.Window)) })
	})
	ends := all.Restorable().Ends()
	isOwn := func(e catalog.Entry) bool { return slices.Contains(own.Windows(), e.Window) }
	source := func(e catalog.Entry) Source {
		s := newSource(Continuous, e.Timeline, e.Position)
		s.Span, s.only, s.encrypted = e.Window, len(ends.Entries) == 1, d.Backup.Encrypted
		return s
	}
	for _, e := range ends.Where(isOwn).Entries {
		ours = append(ours, source(e))
		if head := catalog.HeadOf(e.Window); head.Index > e.Index {
			ours = append(ours, newSource(Witness, "the missing end of history "+e.Timeline, head))
		}
	}
	for _, e := range d.sinceReset(ends).Entries {
		if !isOwn(e) {
			others = append(others, source(e))
		}
	}
	return ours, others
}

// snapshots returns the newest snapshots of the cluster on the workstation and on the hosts.
func (d *diagnosis) snapshots(known []Source) (newest []Source) {
	at, remembered := d.remembered(ofKind(known, Copy))
	records := d.records
	if records.Serving = ""; !remembered { // the question is what the members may have lost
		records.Ledger.Since = d.Now
	}
	cluster := records.Cluster()
	if cluster.ID == "" || d.replaced(cluster.ID) {
		return nil
	}
	own := d.Snapshots.Current(cluster)
	// A snapshot with a revision that the state file has not seen may be of a clone, so it overrules no other data.
	wasSeen := func(e catalog.Entry) bool {
		return remembered && e.Cluster == at.Cluster && e.Revision <= d.Workstation.Revision
	}
	isAllThatIsLeft := len(ofKind(known, Copy, Continuous)) == 0
	for _, place := range []catalog.Catalog{
		own.In(catalog.Workstation).Where(func(e catalog.Entry) bool { return isAllThatIsLeft || wasSeen(e) }), own.In(catalog.Host),
	} {
		if saved, found := place.Newest(); found {
			if saved.Place == catalog.Local && wasSeen(saved) {
				saved.Lineage = at.Lineage
			}
			newest = append(newest, newSource(File, saved.Name, saved.Position))
		}
	}
	return newest
}

// remains returns the witness for a timeline that has lost its snapshots. Beside the data of a member it counts only if
// it is of the same timeline, because the operator may have given it up and created the cluster again.
func (d *diagnosis) remains(known []Source) []Source {
	rest := d.mayGoOn(d.sinceReset(d.location())).Where(func(e catalog.Entry) bool { return e.Window.Remains }).Windows()
	if len(rest) == 0 {
		return nil
	}
	s := newSource(Witness, "the rest of history "+rest[0].Name()+" in the backup location", catalog.HeadOf(rest[0]))
	s.Span = rest[0]
	copies := ofKind(known, Copy)
	if len(copies) > 0 && !slices.ContainsFunc(copies, func(c Source) bool { return related(c.Holds, s.Holds) }) {
		return nil
	}
	return []Source{s}
}

// mayGoOn returns the windows of the clusters that are not known to have ended. A colleague may have created one since a reset.
func (d *diagnosis) mayGoOn(windows catalog.Catalog) catalog.Catalog {
	later := d.sinceReset(windows).Windows()
	return windows.Where(func(e catalog.Entry) bool {
		return !d.replaced(e.Cluster) || !d.Workstation.Deleted.IsZero() && slices.Contains(later, e.Window)
	})
}
