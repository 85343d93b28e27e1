package replica

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/replica/internal/raftconfig"
)

// commit says that the leader of a term has committed its entry at index.
type commit struct{ leader, term, index uint64 }

func (c commit) newerThan(other commit) bool {
	return c.term > other.term || c.term == other.term && c.index > other.index
}

// commitMessage is an empty AppendEntries whose previous entry is the committed
// one. raft's own replication sends the same, so raft checks it like any other.
func commitMessage(c commit) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{
			ProtocolVersion: raft.ProtocolVersionMax,
			ID:              []byte(raftconfig.ServerID(c.leader)),
			Addr:            []byte(raftconfig.ServerID(c.leader)),
		},
		Term:              c.term,
		PrevLogEntry:      c.index,
		PrevLogTerm:       c.term,
		LeaderCommitIndex: c.index,
	}
}

// commitOf is the reverse of commitMessage. It returns false for any other message.
func commitOf(request *raft.AppendEntriesRequest) (commit, bool) {
	if len(request.Entries) > 0 || request.PrevLogEntry != request.LeaderCommitIndex || request.PrevLogTerm != request.Term {
		return commit{}, false
	}
	leader, err := raftconfig.MemberID(raft.ServerID(request.ID))
	return commit{leader: leader, term: request.Term, index: request.PrevLogEntry}, err == nil
}

// commitReceiver passes raft a commit that did not reach it in a message: one that arrived during a long apply, or in
// the answer of a leader of 0.11.0 to a forwarded batch.
type commitReceiver struct {
	committed func() uint64 // the commit index that raft already knows
	awaitRoom func(context.Context)
	incoming  chan<- raft.RPC

	mu     sync.Mutex
	newest commit
	wake   chan struct{}
}

func newCommitReceiver(committed func() uint64, awaitRoom func(context.Context), incoming chan<- raft.RPC) *commitReceiver {
	return &commitReceiver{committed: committed, awaitRoom: awaitRoom, incoming: incoming, wake: make(chan struct{}, 1)}
}

func (r *commitReceiver) receive(c commit) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.newerThan(r.newest) {
		r.newest = c
	}
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// run works until ctx ends. If raft refuses a commit, the leader repeats it.
func (r *commitReceiver) run(ctx context.Context) {
	for {
		select {
		case <-r.wake:
		case <-ctx.Done():
			return
		}
		r.awaitRoom(ctx)
		r.mu.Lock()
		c := r.newest
		r.mu.Unlock()
		if r.committed() >= c.index {
			continue
		}
		select {
		case r.incoming <- raft.RPC{Command: commitMessage(c), RespChan: make(chan raft.RPCResponse, 1)}:
		case <-ctx.Done():
		}
	}
}
