package diagnosis

import (
	"slices"

	"muster/kvserver/report"
	"muster/provision/internal/catalog"
)

// backupLocation returns the catalog of the backup location.
func backupLocation(c *cluster) (all catalog.Catalog) {
	if c.backup == nil {
		return all
	}
	return all.WithLocation(c.backup.To, c.backup.Spans, nil)
}

// sinceReset returns the windows that have begun since the operator deleted the last cluster.
func sinceReset(c *cluster, windows catalog.Catalog) catalog.Catalog {
	return windows.Current(catalog.Cluster{Deleted: c.ledger.Deleted})
}

// backupsOf returns the backups that belong to the cluster of some known sources. A place or a directory
// can also have backups of other clusters. Those are the last resort.
func backupsOf(c *cluster, known []Source) []Source {
	known = slices.Clone(known)
	for _, h := range c.examined {
		described := slices.ContainsFunc(known, func(s Source) bool { return s.Holds.Cluster == h.ClusterID })
		if h.ClusterID != "" && h.Mismatch == nil && !described && !c.replaced(h.ClusterID) {
			known = append(known, newSource(WriteEvidence, "", report.Position{Cluster: h.ClusterID}))
		}
	}
	ours, others := timelines(c, known)
	ours = append(ours, newestSnapshots(c, slices.Concat(known, ours))...)
	if len(ofKind(slices.Concat(known, ours), MemberData, Continuous, File)) > 0 {
		return ours
	}
	if earlier := slices.DeleteFunc(slices.Clone(others), func(s Source) bool { return !c.replaced(s.Holds.Cluster) }); len(earlier) > 0 {
		return earlier
	}
	// Only the ID shows that the snapshot on a host is from before a restore.
	wanted := c.earlierSnapshots().Where(func(e catalog.Entry) bool {
		return !e.Automatic || e.Place == catalog.Local || !c.replaced(e.Cluster)
	})
	if saved, found := wanted.Current(catalog.Cluster{}).Newest(); found && len(others) == 0 {
		s, id := newSource(File, saved.Name, saved.Position), saved.Cluster
		s.unproven = id == "" || !c.replaced(id) && !slices.ContainsFunc(known, func(k Source) bool { return k.Holds.Cluster == id })
		return []Source{s}
	}
	return others
}

// timelines returns the end of each timeline in the continuous backup that no restore has replaced.
func timelines(c *cluster, known []Source) (ours, others []Source) {
	all := backupLocation(c)
	own := all.Descendants(func(e catalog.Entry) bool {
		return slices.ContainsFunc(known, func(s Source) bool { return related(s.Holds, catalog.HeadOf(e.Window)) })
	})
	ends := all.Restorable().Ends()
	isOwn := func(e catalog.Entry) bool { return slices.Contains(own.Windows(), e.Window) }
	source := func(e catalog.Entry) Source {
		s := newSource(Continuous, e.Timeline, e.Position)
		s.Span, s.only, s.encrypted = e.Window, len(ends.Entries) == 1, c.Setup.Encrypted
		return s
	}
	for _, e := range ends.Where(isOwn).Entries {
		ours = append(ours, source(e))
		if head := catalog.HeadOf(e.Window); head.Index > e.Index {
			ours = append(ours, newSource(WriteEvidence, "the missing end of timeline "+e.Timeline, head))
		}
	}
	for _, e := range sinceReset(c, ends).Entries {
		if !isOwn(e) {
			others = append(others, source(e))
		}
	}
	return ours, others
}

// newestSnapshots returns the newest snapshots of the cluster on the workstation and on the hosts.
func newestSnapshots(c *cluster, known []Source) (newest []Source) {
	at, remembered := remembered(c, ofKind(known, MemberData))
	records := c.records
	if records.Serving = ""; !remembered { // the question is what the members may have lost
		records.Ledger.Since = c.Now
	}
	cluster := records.Cluster()
	if cluster.ID == "" || c.replaced(cluster.ID) {
		return nil
	}
	own := c.earlierSnapshots().Current(cluster)
	// A snapshot with a revision that the state file has not seen may be of a clone, so it overrules no other data.
	wasSeen := func(e catalog.Entry) bool {
		return remembered && e.Cluster == at.Cluster && e.Revision <= c.ledger.Reached
	}
	isAllThatIsLeft := len(ofKind(known, MemberData, Continuous)) == 0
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

// orphanedLog returns the witness for a timeline that has lost its snapshots. Beside the data of a member it counts only if
// it is of the same timeline, because the operator may have given it up and created the cluster again.
func orphanedLog(c *cluster, known []Source) []Source {
	rest := mayGoOn(c, sinceReset(c, backupLocation(c))).Where(func(e catalog.Entry) bool { return e.Window.Remains }).Windows()
	if len(rest) == 0 {
		return nil
	}
	s := newSource(WriteEvidence, "the rest of timeline "+rest[0].Name()+" in the backup location", catalog.HeadOf(rest[0]))
	s.Span = rest[0]
	copies := ofKind(known, MemberData)
	if len(copies) > 0 && !slices.ContainsFunc(copies, func(copied Source) bool { return related(copied.Holds, s.Holds) }) {
		return nil
	}
	return []Source{s}
}

// mayGoOn returns the windows of the clusters that are not known to have ended. A colleague may have created one since a reset.
func mayGoOn(c *cluster, windows catalog.Catalog) catalog.Catalog {
	later := sinceReset(c, windows).Windows()
	return windows.Where(func(e catalog.Entry) bool {
		return !c.replaced(e.Cluster) || !c.ledger.Deleted.IsZero() && slices.Contains(later, e.Window)
	})
}
