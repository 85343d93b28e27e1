package replica

import (
	"github.com/hashicorp/raft"

	"muster/kvserver/internal/replica/internal/raftconfig"
)

// admitCandidate lets raft vote for a member whose promotion this member has missed. raft refuses a
// candidate that is no voter in its own configuration, and only a leader could bring the newer one.
// The algorithm needs no such check, because the candidate counts the votes by its own configuration.
//
// raft uses the ID of a request for this check alone, and records the vote by the address.
func (e *engine) admitCandidate(header *raft.RPCHeader, lastTerm, lastIndex uint64) {
	candidate, unnamed := raftconfig.MemberID(raft.ServerID(header.ID))
	voters, err := e.voters()
	if _, votes := voters[candidate]; votes || unnamed != nil || err != nil {
		return
	}
	own := logState(e.currentRaft())
	if (peerState{lastTerm: lastTerm, lastIndex: lastIndex}).compareLog(own) <= 0 {
		return // it cannot know a newer configuration
	}
	if own.lastTerm <= bootstrapTerm {
		return // this member may have lost its data, and dataLossCheck can ask only the initial members
	}
	for voter := range voters {
		header.ID = []byte(raftconfig.ServerID(voter))
	}
}
