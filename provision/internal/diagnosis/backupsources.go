package diagnosis

import (
	"slices"
	"strconv"
	"time"

	"muster/kvserver/report"
	"muster/provision/archive"
	"muster/provision/snapshot"
)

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
	ours, others := d.histories(known)
	if saved, ok := d.snapshotOf(known); ok {
		ours = append(ours, saved)
	}
	if saved, ok := d.scheduledOf(known); ok {
		ours = append(ours, saved)
	}
	if len(ofKind(slices.Concat(known, ours), Copy, Continuous, File)) > 0 {
		return ours
	}
	if earlier := slices.DeleteFunc(slices.Clone(others), func(s Source) bool { return !d.replaced(s.Holds.Cluster) }); len(earlier) > 0 {
		return earlier
	}
	if saved := d.newestFirst(d.Workstation.Snapshots); len(others) == 0 && len(saved) > 0 {
		s := newSource(File, saved[0].Path, report.Position{Cluster: saved[0].ClusterID, Revision: saved[0].Revision})
		id := s.Holds.Cluster
		s.unproven = id == "" || !d.replaced(id) && !slices.ContainsFunc(known, func(k Source) bool { return k.Holds.Cluster == id })
		return []Source{s}
	}
	return others
}

// histories returns the end of each history in the continuous backup that no restore has replaced.
func (d *diagnosis) histories(known []Source) (ours, others []Source) {
	if d.Backup == nil {
		return nil, nil
	}
	own := map[string]bool{}
	var successors []time.Time
	for _, span := range d.Backup.Spans {
		if slices.ContainsFunc(successors, span.From.Equal) || slices.ContainsFunc(known, func(s Source) bool { return related(s.Holds, HeadOf(span)) }) {
			if own[span.Name()] = true; !span.Replaced.IsZero() {
				successors = append(successors, span.Replaced)
			}
		}
	}
	ends := archive.Candidates(archive.Restorable(d.Backup.Spans), time.Time{})
	for _, span := range ends {
		head := HeadOf(span)
		end := head.MovedTo(span.Index)
		end.Term = span.Term
		s := newSource(Continuous, span.Name(), end)
		s.Span, s.only, s.encrypted = span, len(ends) == 1, d.Backup.Encrypted
		switch {
		case own[s.Name] && head.Index > span.Index:
			ours = append(ours, s, newSource(Witness, "the missing end of history "+s.Name, head))
		case own[s.Name]:
			ours = append(ours, s)
		case !span.From.Before(d.Workstation.Deleted):
			others = append(others, s)
		}
	}
	return ours, others
}

// remains returns the witness for a history that has lost its snapshots. Beside the data of a member it counts only if
// it is of the same history, because the operator may have given it up and created the cluster again.
func (d *diagnosis) remains(known []Source) []Source {
	if d.Backup == nil {
		return nil
	}
	at := slices.IndexFunc(d.Backup.Spans, func(s archive.Span) bool { return s.Remains })
	if at < 0 {
		return nil
	}
	span, copies := d.Backup.Spans[at], ofKind(known, Copy)
	s := newSource(Witness, "the rest of history "+span.Name()+" in the backup location", HeadOf(span))
	s.Span = span
	isOwn := len(copies) == 0 || slices.ContainsFunc(copies, func(c Source) bool { return related(c.Holds, s.Holds) })
	if !isOwn || !d.mayGoOn(span) || span.From.Before(d.Workstation.Deleted) {
		return nil
	}
	return []Source{s}
}

// mayGoOn reports whether the cluster that has written a span is not known to have ended. A cluster that a colleague has
// created since a reset has the same ID.
func (d *diagnosis) mayGoOn(span archive.Span) bool {
	deleted := d.Workstation.Deleted
	return !d.replaced(span.Cluster) || (!deleted.IsZero() && span.From.After(deleted))
}

// HeadOf returns the last position that is recorded for the history of a span.
func HeadOf(span archive.Span) report.Position {
	head := report.At(span.Cluster, span.Lineage)
	if span.Lineage == "" { // of an earlier release
		head.Lineage.ID, _ = strconv.ParseUint(span.Origin, 16, 64)
		if head.Index = span.Index; !span.Broken {
			head.Revision = span.Revision
		}
	}
	return head
}

// snapshotOf returns the newest snapshot of the history in the ledger. A snapshot has no lineage, so
// its time shows that it is not of an earlier cluster with the same ID.
func (d *diagnosis) snapshotOf(known []Source) (Source, bool) {
	w := d.Workstation
	at, current := d.remembered(ofKind(known, Copy))
	for _, saved := range w.Snapshots {
		if current && saved.ClusterID == w.ClusterID && saved.Revision <= w.Revision && !saved.Time.Before(w.Since) {
			at.Revision = saved.Revision
			return newSource(File, saved.Path, at), true
		}
	}
	return Source{}, false
}

// newestFirst returns the scheduled snapshots of all hosts together with some others.
func (d *diagnosis) newestFirst(others []snapshot.Manifest) []snapshot.Manifest {
	all := slices.Clone(others)
	for _, h := range d.hosts {
		all = append(all, h.Scheduled...)
	}
	slices.SortStableFunc(all, func(a, b snapshot.Manifest) int { return b.Time.Compare(a.Time) })
	return all
}

// scheduledOf returns the newest snapshot that a host has saved of the present cluster. The ledger has
// not seen its revision, so the snapshot gets no lineage.
func (d *diagnosis) scheduledOf(known []Source) (Source, bool) {
	w := d.Workstation
	_, current := d.remembered(ofKind(known, Copy))
	for _, saved := range d.newestFirst(nil) {
		ofLedger := current && saved.ClusterID == w.ClusterID && !saved.Time.Before(w.Since)
		ofRecord := slices.ContainsFunc(d.hosts, func(h host) bool {
			return h.ClusterID == saved.ClusterID && !h.Joined.IsZero() && !saved.Time.Before(h.Joined.Truncate(time.Second))
		})
		if (ofLedger || ofRecord) && !d.replaced(saved.ClusterID) {
			return newSource(File, saved.Path, report.Position{Cluster: saved.ClusterID, Revision: saved.Revision}), true
		}
	}
	return Source{}, false
}
