// Package lineage identifies the data of a member. Cluster ID, term and index do not: all
// three repeat when a cluster is created again or disks are set back. The package is pure;
// kvserver/internal/replica/DESIGN.md describes how it is used.
package lineage

// Term describes the applied entries of one raft term.
type Term struct {
	Number uint64
	// ID is random for each election, so one ID stands for one sequence of entries. It is 0 if
	// the leader has not written one.
	ID uint64
	// The entries from First to Last belong to this term.
	First, Last uint64
	// Sum is the checksum of the entries of the term up to Last; 0 if it is unknown.
	Sum uint64
	// Revision is that of the store after Last.
	Revision int64
	// Ended reports that the next applied entry after Last belongs to a later term.
	Ended bool
}

// Lineage is the history of a member's data.
type Lineage struct {
	// ID is random for each creation and restore of a cluster. It is 0 for a cluster that a
	// release before 0.3.0 has created.
	ID uint64
	// Terms are the newest terms, the oldest first.
	Terms []Term
}

// keptTerms bounds a lineage, so that it fits into one block of a disk.
const keptTerms = 64

// Tip returns the newest term; the zero Term if nothing was applied.
func (l Lineage) Tip() Term {
	if len(l.Terms) == 0 {
		return Term{}
	}
	return l.Terms[len(l.Terms)-1]
}

// Fork is where two histories have parted.
type Fork struct {
	// Revision is the last one that both have in common; 0 if it is unknown.
	Revision int64
}

// Compare reports whether two lineages cannot be parts of one history. A member that is merely
// behind does not differ, and neither does one about which too little is known.
func Compare(a, b Lineage) (fork Fork, differ bool) {
	if a.ID != 0 && b.ID != 0 && a.ID != b.ID {
		return Fork{}, true
	}
	for _, x := range a.Terms {
		for _, y := range b.Terms {
			differ = differ || contradict(x, y)
			if x.Number == y.Number && x.ID == y.ID && x.ID != 0 && !contradictSums(x, y) {
				fork.Revision = min(x.Revision, y.Revision)
			}
		}
	}
	if !differ {
		return Fork{}, false
	}
	return fork, true
}

func contradict(x, y Term) bool {
	if x.Number != y.Number {
		return outOfOrder(x, y)
	}
	return x.ID != 0 && y.ID != 0 && x.ID != y.ID || contradictSums(x, y) ||
		x.Ended && y.Last > x.Last || y.Ended && x.Last > y.Last
}

func contradictSums(x, y Term) bool {
	return x.Last == y.Last && x.Sum != 0 && y.Sum != 0 && x.Sum != y.Sum
}

// outOfOrder reports whether the earlier of two terms reaches into the later one.
func outOfOrder(x, y Term) bool {
	return x.Number < y.Number && x.Last >= y.First || y.Number < x.Number && y.Last >= x.First
}

// Excludes reports whether an entry with this index and term cannot be part of the history.
func (l Lineage) Excludes(index, term uint64) bool {
	entry := Term{Number: term, First: index, Last: index}
	for _, t := range l.Terms {
		if outOfOrder(t, entry) {
			return true
		}
	}
	return false
}
