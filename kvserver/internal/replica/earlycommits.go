package replica

import (
	"slices"
	"sync"

	"muster/kvserver/internal/replica/internal/plant"
	"muster/kvserver/internal/replica/internal/raftconfig"
)

// earlyCommits decides which commit index the leader sends to a follower. A voter completes the quorum itself:
// it may take an entry for committed that the leader and enough other voters have synced, as soon as it has synced
// the entry, too. DESIGN.md has the safety argument.
type earlyCommits struct {
	self      uint64
	led       func() (term uint64)
	view      func() (term, leader uint64)
	committed func() uint64
	voters    func() (map[uint64]raftconfig.Address, error)

	mu      sync.Mutex
	term    uint64
	synced  map[uint64]uint64 // the last index of each member in term
	highest uint64            // early commit that was sent in term
}

// noteSynced records that a member has synced the leader's log up to an index, in the leader's term.
func (e *earlyCommits) noteSynced(member, term, index uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if term > e.term {
		e.term, e.synced, e.highest = term, map[uint64]uint64{}, 0
	}
	if term == e.term {
		e.synced[member] = max(e.synced[member], index)
	}
}

// commitFor returns the commit index for a message of the term that ends at the entry last. From then on,
// read indexes cover it.
func (e *earlyCommits) commitFor(follower, term, last uint64) uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	committed, early := min(e.committed(), last), min(e.earlyLocked(follower, term), last)
	// A successor may have changed the commit index and the voters that were just read.
	if now, _ := e.view(); now != term {
		return 0
	}
	e.highest = max(e.highest, early)
	return max(committed, early)
}

// earlyLocked returns the last index for which a quorum lacks at most the follower.
func (e *earlyCommits) earlyLocked(follower, term uint64) uint64 {
	// A quorum commits no entry of an earlier term. One of the own term commits them all.
	if term != e.term || term != e.led() {
		return 0
	}
	voters, err := e.voters()
	_, leaderVotes := voters[e.self]
	_, followerVotes := voters[follower]
	if err != nil || !leaderVotes || !followerVotes {
		return 0
	}
	missing := raftconfig.Quorum(len(voters)) - 2
	if missing == 0 {
		return e.synced[e.self]
	}
	others := make([]uint64, 0, 8)
	for member := range voters {
		if member != e.self && member != follower {
			others = append(others, e.synced[member])
		}
	}
	slices.Sort(others)
	return min(e.synced[e.self], others[len(others)-missing])
}

// readIndex covers every write that a member may have acknowledged up to the leader's term.
func (e *earlyCommits) readIndex(term uint64) readIndex {
	e.mu.Lock()
	defer e.mu.Unlock()
	if term != e.term || plant.UncoveredReads {
		return readIndex{e.committed(), term}
	}
	return readIndex{max(e.committed(), e.highest), term}
}
