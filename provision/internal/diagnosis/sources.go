package diagnosis

import (
	"cmp"
	"fmt"
	"slices"

	"muster/kvserver/report"
	"muster/provision/archive"
)

// SourceKind is a kind of source.
type SourceKind int

// Of two sources with the same writes, the earlier kind is preferred.
const (
	MemberData    SourceKind = iota // the data of a member
	Continuous                      // a history in the continuous backup
	File                            // a snapshot
	WriteEvidence                   // a trace of writes, from which they cannot be restored
)

// Source is a place that has writes of the cluster.
type Source struct {
	Kind SourceKind
	// Name is that of the host, the history or the file, or describes the witness.
	Name string
	// Holds is what a cluster has that is built from the source. A raft log can end with entries
	// that were never committed, so acknowledged can be less.
	Holds, acknowledged report.Position
	// Serves reports a copy whose member is part of a quorum, and InMemory that its files are deleted.
	Serves, InMemory bool
	Data             report.Data  // of a copy
	Span             archive.Span // of a history

	unread, damaged, removed bool
	fork                     *report.Divergence // of a copy that was not read
	// only reports the history that restore takes without a question.
	only, encrypted bool
	// unproven reports a snapshot that only its directory links to this cluster.
	unproven bool
	// unserved reports a copy that is only the snapshot of a restore.
	unserved bool
}

func (s Source) String() string {
	text := fmt.Sprintf([...]string{"the data on %s", "timeline %s of the continuous backup", "the snapshot %s", "%s"}[s.Kind], s.Name)
	if s.Kind == Continuous && s.Span.Periodic {
		text = "the newest snapshot of timeline " + s.Name + " in the backup location"
	}
	if s.Holds.Revision > 0 && !s.Holds.Estimated {
		text += fmt.Sprintf(" (revision %d)", s.Holds.Revision)
	}
	return text
}

func newSource(kind SourceKind, name string, at report.Position) Source {
	return Source{Kind: kind, Name: name, Holds: at, acknowledged: at}
}

func ofKind(all []Source, kinds ...SourceKind) []Source {
	return slices.DeleteFunc(slices.Clone(all), func(s Source) bool { return !slices.Contains(kinds, s.Kind) })
}

// byCompleteness is raft's order of logs: of two copies of one history, the first one has every
// acknowledged write of the second.
func byCompleteness(a, b Source) int {
	return cmp.Or(cmp.Compare(b.Data.Term, a.Data.Term), cmp.Compare(b.Data.Index, a.Data.Index))
}

// sourcesOf returns all sources of this cluster, in the order of preference.
func sourcesOf(c *cluster, from string) (all []Source) {
	var unserved []Source
	for _, h := range c.hosts {
		if !h.Facts.Is(func(f Facts) bool { return f.Unfinished.NoHistory }) {
			all = append(all, sourcesOn(c, h)...)
			continue
		}
		for _, s := range ofKind(sourcesOn(c, h), MemberData) {
			s.unserved = true
			unserved = append(unserved, s)
		}
	}
	// The operator has given up the data of a replaced cluster, but not what that has written since.
	if slices.ContainsFunc(ofKind(all, MemberData), func(s Source) bool { return !c.replaced(s.Holds.Cluster) }) {
		all = slices.DeleteFunc(all, func(s Source) bool { return c.replaced(s.Holds.Cluster) && !revived(c, s) && s.Name != from })
	}
	if seen, ok := remembered(c, all); ok {
		all = append(all, newSource(WriteEvidence, "the state file", seen))
	}
	all = slices.Concat(all, backupsOf(c, all), orphanedLog(c, all))
	if hasOthers := len(ofKind(all, MemberData, Continuous, File)) > 0; hasOthers {
		unserved = slices.DeleteFunc(unserved, func(s Source) bool { return s.Name != from })
	}
	all = append(all, unserved...)
	slices.SortStableFunc(all, func(a, b Source) int {
		return cmp.Or(falseFirst(a.Data.WrongData != "", b.Data.WrongData != ""), cmp.Compare(a.Kind, b.Kind),
			falseFirst(!a.Serves, !b.Serves), byCompleteness(a, b), falseFirst(a.damaged, b.damaged))
	})
	return all
}

// revived reports whether the copy of a replaced cluster has been part of a quorum since the restore.
func revived(c *cluster, s Source) bool {
	return s.Serves || s.Data.Time != nil && slices.ContainsFunc(c.examined, func(h examinedHost) bool {
		return !h.Unfinished.NoHistory && !h.Restored.IsZero() && s.Data.Time.After(h.Restored)
	})
}

func sourcesOn(c *cluster, h host) []Source {
	if h.Facts.Is(func(f Facts) bool { return f.Mismatch != nil }) {
		return nil
	}
	read := h.Inspected()
	// A member that has told its revision is ahead of its files.
	if h.Serves() && (read == nil || read.Problem != "" || h.Revision() > 0) {
		return []Source{servingSource(h)}
	}
	examined, ok := h.withFacts()
	switch {
	case !ok:
		return nil
	case read == nil:
		return unreadSource(c, examined)
	}
	applied := report.At(read.Cluster, read.Lineage)
	trace := newSource(WriteEvidence, "the damaged data on "+h.Name, applied)
	s := Source{
		Name: h.Name, Holds: applied.MovedTo(read.Index), acknowledged: applied, Data: *read,
		Serves: h.Serves(), damaged: h.data.state == damaged, removed: examined.WasRemoved(),
	}
	if read.Replayed != "" {
		s.Holds = report.At(read.Cluster, read.Replayed)
	}
	switch {
	case read.Problem != "":
		return []Source{trace}
	case read.LogLost:
		s.acknowledged = s.Holds
		return []Source{s, trace}
	}
	return []Source{s}
}

func servingSource(h host) Source {
	var lineage report.Lineage // without it, only revisions are compared; unreadHistory reports that
	if history, ok := h.History.Get(); ok {
		lineage = history.Lineage
	}
	at := report.End(cmp.Or(h.AnsweredCluster(), h.data.cluster), lineage)
	at.Revision = h.Revision()
	s := newSource(MemberData, h.Name, at)
	s.Serves, s.InMemory = true, h.data.state == emptied
	if read := h.Inspected(); read != nil {
		s.Data = *read
	}
	return s
}

// unreadSource returns the data of a host that was not inspected, if it may be of use.
func unreadSource(c *cluster, h examinedHost) []Source {
	// Its data looks foreign only because members of the cluster that it has replaced serve again.
	isSuccessor := h.data.state == foreign && h.data.cluster == h.ClusterID &&
		slices.ContainsFunc(c.serving(), func(live host) bool { return slices.Contains(h.Replaces, live.data.cluster) })
	mayBeOfUse := h.data.state == intact || h.data.state == diverged || h.data.clone || isSuccessor
	if !mayBeOfUse || h.Data.Is(func(d Data) bool { return d.Unusable != "" }) {
		return nil
	}
	s := newSource(MemberData, h.Name, report.Position{Cluster: h.data.cluster})
	s.unread, s.fork = true, h.data.fork
	if s.fork != nil {
		s.acknowledged.Revision = s.fork.Own.Revision
	}
	return []Source{s}
}

// remembered returns what the workstation has seen, unless the hosts have a cluster that was created
// or restored since.
func remembered(c *cluster, onHosts []Source) (report.Position, bool) {
	seen := report.Position{Cluster: c.ledger.ClusterID, Lineage: lineageInLedger(c), Revision: c.ledger.Reached}
	current := slices.DeleteFunc(slices.Clone(onHosts), func(s Source) bool { return c.replaced(s.Holds.Cluster) })
	same := slices.ContainsFunc(current, func(s Source) bool {
		// Without a lineage, a cluster that was created again looks like one that was set back.
		certain := len(seen.Lineage.Terms) > 0 && seen.Lineage.ID == s.Holds.Lineage.ID
		return related(s.Holds, seen) && (certain || !s.Serves)
	})
	return seen, seen.Cluster != "" && !c.replaced(seen.Cluster) && (same || len(current) == 0)
}

func related(a, b report.Position) bool {
	relation, _ := report.Compare(a, b)
	return relation != report.Unrelated
}

// unreadPlaces names the places that could not be read.
func unreadPlaces(c *cluster) (doubts []string) {
	if c.Store.Failed() {
		doubts = append(doubts, "the continuous backup cannot be read: "+c.Store.Reason())
	}
	isAway := func(h host) bool {
		return h.data.state == unknown && !h.Facts.Is(func(f Facts) bool { return f.Mismatch != nil })
	}
	if away := only(c.hosts, isAway); len(away) > 0 {
		doubts = append(doubts, "the data on "+names(away, ", ")+" is out of reach")
	}
	for _, r := range c.failed {
		if isDoubt(c, r) && !r.is(backupStore) && !c.Of(r.Where).Facts.Failed() {
			doubts = append(doubts, r.String())
		}
	}
	return doubts
}

// flaws are the signs in a source itself that it lacks writes, or has wrong ones.
func flaws(c *cluster, s Source) (doubts []string) {
	if s.Name != "" && c.replaced(s.Holds.Cluster) {
		doubts = append(doubts, fmt.Sprintf("a restore has replaced cluster %s, and %s has nothing that was written since", s.Holds.Cluster, s))
	}
	if c.Store.Absent() && s.Kind == File {
		doubts = append(doubts, "the continuous backup may have newer writes, but "+c.Setup.BackupTo+" is empty, so check that it is mounted")
	}
	if s.unserved {
		doubts = append(doubts, fmt.Sprintf("%s is only the snapshot of a restore that has never served, and the old data is beside it", s))
	}
	if s.unproven {
		doubts = append(doubts, fmt.Sprintf("%s may belong to another cluster of the same name, so check its contents first", s))
	}
	switch endIsKnown := s.Data.Replayed != "" && s.Holds.Revision < s.Data.Reached; {
	case s.Data.LogLost && endIsKnown:
		doubts = append(doubts, fmt.Sprintf("the raft log on %s has lost entries: the data ends at revision %d, and had reached %d",
			s.Name, s.Holds.Revision, s.Data.Reached))
	case s.Data.LogLost:
		doubts = append(doubts, "the raft log on "+s.Name+" has lost entries, and the copy lacks the newest writes unless its database has them")
	}
	if s.Data.WrongData != "" {
		doubts = append(doubts, "the data on "+s.Name+" has a wrong value, which all members would get: "+s.Data.WrongData)
	}
	if s.removed {
		doubts = append(doubts, "the member on "+s.Name+" was removed, so the cluster may run on hosts that this inventory lacks")
	}
	return doubts
}
