package transport

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Follower is what a leader's messages have shown of another member. raft does not export it.
type Follower struct {
	// Contact is the time of the last answer, or else of the first message.
	Contact time.Time
	// Confirmed is the last entry that the member has confirmed, or else is assumed to have; 0 if unknown.
	Confirmed uint64
	// end is an empty message that follows the last accepted one.
	end raft.AppendEntriesRequest
}

// followers are those of the latest term that this member has led.
type followers struct {
	mu    sync.Mutex
	term  uint64
	known map[raft.ServerID]Follower
}

// note records a message, with its answer or with nil.
func (f *followers) note(id raft.ServerID, request *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if request.Term < f.term {
		return
	}
	if request.Term > f.term || f.known == nil {
		f.term, f.known = request.Term, map[raft.ServerID]Follower{}
	}
	follower, seen := f.known[id]
	if !seen || answer != nil {
		follower.Contact = time.Now()
	}
	switch {
	case answer != nil && answer.Success:
		follower.Confirmed = max(follower.Confirmed, lastEntry(request))
		if !isHeartbeat(request) {
			follower.end = emptyAfter(request)
		}
	case answer != nil:
		follower.Confirmed = min(follower.Confirmed, max(answer.LastLog, 1))
	case follower.Confirmed == 0:
		follower.Confirmed = request.PrevLogEntry
	}
	f.known[id] = follower
}

// Follower returns false if no message of the term was sent to the member.
func (f *followers) Follower(term uint64, id raft.ServerID) (Follower, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	follower, ok := f.known[id]
	return follower, ok && term == f.term
}

// lastAccepted returns an empty message that follows the last one that the member has accepted.
func (f *followers) lastAccepted(id raft.ServerID) raft.AppendEntriesRequest {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.known[id].end
}
