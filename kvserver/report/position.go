// Package report is the contract between musterd and muster: the identity of data and its
// comparison, musterd's JSON outputs, the reasons for its exits, and the metrics that muster reads.
// Programs of different releases meet here, so names and values never change. The package is pure.
package report

import (
	"cmp"
	"slices"

	"muster/kvserver/report/lineage"
)

// Lineage is the history of a member's data.
type Lineage = lineage.Lineage

// Term is a part of a lineage.
type Term = lineage.Term

// Position is how far some data goes. Any field may be unknown, and is zero then.
type Position struct {
	// Cluster is the ID in hexadecimal.
	Cluster string
	Lineage Lineage
	// Index is that of the last entry of the raft log.
	Index    uint64
	Revision int64
	// Estimated reports that Revision may be that of another entry than Index.
	Estimated bool
	// Term is that of the entry Index, or 0. It matters if the lineage ends before that entry.
	Term uint64
}

// At returns the position at the end of a lineage in its text form. Of etcd and of earlier
// releases, which have no lineage, only the cluster is known.
func At(cluster, text string) Position {
	var l Lineage
	if l.UnmarshalText([]byte(text)) != nil {
		return Position{Cluster: cluster}
	}
	return End(cluster, l)
}

// End returns the position at the end of a lineage.
func End(cluster string, l Lineage) Position {
	return Position{Cluster: cluster, Lineage: l, Index: l.Tip().Last, Revision: l.Tip().Revision}
}

// MovedTo returns the position of another entry of the same history.
func (p Position) MovedTo(index uint64) Position {
	if index == p.Index {
		return p
	}
	terms := slices.DeleteFunc(slices.Clone(p.Lineage.Terms), func(t Term) bool { return t.First > index })
	if n := len(terms); n > 0 {
		if tip := &terms[n-1]; tip.Last > index {
			tip.Last, tip.Sum, tip.Ended = index, 0, false
		}
		p.Revision = terms[n-1].Revision
	}
	p.Lineage.Terms, p.Index, p.Estimated = terms, index, true
	return p
}

// Relation says which of two positions has writes that the other one lacks.
type Relation string

// The results of Compare, as statements about its first argument.
const (
	Same      Relation = "same"
	Ahead     Relation = "ahead"
	Behind    Relation = "behind"
	Forked    Relation = "forked"    // both have writes of their own
	Unrelated Relation = "unrelated" // another cluster, or the same one created again
	Unknown   Relation = "unknown"
)

// EmptyRevision is the revision of a store without any write.
const EmptyRevision = 1

// Compare relates the writes of two positions, and returns the last revision that both have; 0 if
// that is unknown. Entries without a revision, such as those of elections, are no writes.
func Compare(a, b Position) (_ Relation, common int64) {
	if contradict(a.Cluster, b.Cluster) || contradict(a.Lineage.ID, b.Lineage.ID) {
		return Unrelated, 0
	}
	fork, differ := lineage.Compare(a.Lineage, b.Lineage)
	common = min(a.Revision, b.Revision)
	var order int
	switch {
	case differ && (common == 0 || common > max(fork.Revision, EmptyRevision)):
		return Forked, fork.Revision
	case a.leaves(b) || b.leaves(a):
		return Forked, 0
	case !differ && a.Index != 0 && b.Index != 0 && (a.Estimated || b.Estimated || common == 0):
		order = cmp.Compare(a.Index, b.Index)
	case common == 0:
		return Unknown, 0
	default:
		order = cmp.Compare(a.Revision, b.Revision)
		if !differ && (order <= 0 && a.mayHaveMore() || order >= 0 && b.mayHaveMore()) {
			return Unknown, 0
		}
	}
	return [...]Relation{Behind, Same, Ahead}[order+1], common
}

// mayHaveMore reports whether entries follow the one that Revision belongs to.
func (p Position) mayHaveMore() bool { return p.Estimated && p.Index > p.Lineage.Tip().Last }

// leaves reports whether the last entry, which the lineage does not reach, is not in another history.
func (p Position) leaves(other Position) bool {
	return p.mayHaveMore() && p.Term != 0 && other.Lineage.Excludes(p.Index, p.Term)
}

func contradict[ID comparable](a, b ID) bool {
	var unknown ID
	return a != unknown && b != unknown && a != b
}
