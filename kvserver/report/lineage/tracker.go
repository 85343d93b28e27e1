package lineage

import (
	"hash/crc32"
	"slices"
)

// Tracker follows the entries that a state machine applies. It is a value: a change of a copy
// leaves the original as it is. Within a term only Tip changes.
type Tracker struct {
	// Past has the terms before Tip.
	Past Lineage
	Tip  Term
}

// Lineage returns what has been applied so far.
func (t Tracker) Lineage() Lineage {
	l := t.Past
	if t.Tip != (Term{}) {
		l.Terms = append(slices.Clip(l.Terms), t.Tip)
	}
	return l
}

// Begin starts the lineage of a new cluster at its first entry.
func Begin(index, term uint64, revision int64) Tracker {
	return Tracker{Tip: Term{Number: term, First: index, Last: index, Sum: firstSum, Revision: revision}}
}

const firstSum = 1

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Apply notes the next entry. The caller sets Tip.Revision when it has applied the entry.
func (t *Tracker) Apply(index, term uint64, content []byte) {
	if term != t.Tip.Number {
		next := Term{Number: term, First: index}
		if t.Tip != (Term{}) { // otherwise the term may have earlier entries
			t.Tip.Ended, next.Sum = true, firstSum
		}
		t.push(next)
	}
	t.Tip.Last = index
	if t.Tip.Sum != 0 {
		const prime = 0x100000001b3 // of FNV
		sum := (t.Tip.Sum ^ index) * prime
		t.Tip.Sum = max(1, (sum^uint64(crc32.Checksum(content, castagnoli)))*prime)
	}
}

// Skip notes that the entries up to an index were applied without a lineage, as in a store that a release before 0.3.0 has written to.
func (t *Tracker) Skip(index, term uint64, revision int64) {
	if term != t.Tip.Number {
		t.push(Term{Number: term, First: index})
	}
	t.Tip.Last, t.Tip.Sum, t.Tip.Revision = index, 0, revision
}

func (t *Tracker) push(next Term) {
	terms := t.Lineage().Terms
	t.Past.Terms, t.Tip = terms[max(0, len(terms)-keptTerms+1):], next
}

// Mark is what a new leader writes into the log to identify its term.
type Mark struct {
	Term uint64
	// History is the ID of the lineage; 0 if the leader knows none.
	History uint64
	// Settled reports that the leader has applied an earlier mark with this History. Otherwise
	// History is a proposal, which an earlier one in the log can have overtaken.
	Settled bool
}

// complete reports whether every entry since the creation of the cluster was tracked. Otherwise a
// release without lineages may have skipped the mark with the ID.
func (l Lineage) complete() bool {
	return len(l.Terms) > 0 && l.Terms[0].Number == 1 && l.Terms[0].Sum == firstSum &&
		!slices.ContainsFunc(l.Terms, func(t Term) bool { return t.Sum == 0 })
}

// NewMark returns the mark of a new leader, from two random numbers. Only a leader with a complete
// lineage proposes an ID for the history.
func (l Lineage) NewMark(term, history uint64) Mark {
	mark := Mark{Term: term, History: l.ID, Settled: l.ID != 0}
	if l.ID == 0 && l.complete() {
		mark.History = history
	}
	return mark
}

// Identify notes a mark in the entry that was applied last. The first mark decides.
func (t *Tracker) Identify(mark Mark) {
	if t.Tip.ID == 0 {
		t.Tip.ID = mark.Term
	}
	if t.Past.ID == 0 && (mark.Settled || t.Lineage().complete()) {
		t.Past.ID = mark.History
	}
}
