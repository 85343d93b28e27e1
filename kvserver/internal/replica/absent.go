package replica

import (
	"cmp"
	"slices"
)

const (
	// markBytes is how precisely absentees knows what a member has missed.
	markBytes = 1 << 20
	// smallStore is the size below which a copy of the store is always cheap.
	smallStore = 16 << 20
	// spareDisk stays free beside a longer log and one more copy of the store.
	spareDisk = 1 << 30
)

// absentees knows which entries the voters lack that are away or behind. Every member keeps those, because any may lead
// when they return.
type absentees struct {
	logged map[uint64]uint64 // the last index that each voter has reported
	marks  []logMark         // the entries before the first are too many to keep
}

// logMark has the bytes that were written to the log up to an index.
type logMark struct{ index, bytes uint64 }

// observe takes the last answers of the other voters, and the end of the log.
func (a *absentees) observe(peers []peerSpeed, end logMark) {
	logged := make(map[uint64]uint64, len(peers))
	for _, peer := range peers {
		if logged[peer.member] = a.logged[peer.member]; peer.TermResponse != nil {
			logged[peer.member] = peer.GetLogged()
		}
	}
	a.logged = logged
	if n := len(a.marks); n == 0 || end.bytes-a.marks[n-1].bytes >= markBytes {
		a.marks = append(a.marks, end)
	}
}

// firstNeeded returns the last entry of the voter that is furthest behind, among those that lack at most so many bytes.
// It returns 0 if no entry is needed.
func (a *absentees) firstNeeded(end logMark, mostBytes uint64) (first uint64) {
	a.marks = slices.DeleteFunc(a.marks, func(m logMark) bool { return end.bytes-m.bytes >= mostBytes })
	for _, index := range a.logged {
		if len(a.marks) > 0 && index >= max(a.marks[0].index, 1) {
			first = min(cmp.Or(first, index), index)
		}
	}
	return first
}

// logAllowance returns how many bytes of the log are kept for other members. With more than half of the
// store, a copy of it costs less than twice what they have missed.
func logAllowance(store, free uint64) uint64 {
	if store < smallStore || free < store+spareDisk {
		return 0
	}
	return store / 2
}
