package replica

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"

	"muster/kvserver/replica/internal/raftconfig"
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

// commitReceiver passes the commit index in the leader's answer to a forwarded
// batch to this member's own raft. The leader then needs no extra message for it.
type commitReceiver struct {
	committed func() uint64 // the commit index that raft already knows
	incoming  chan<- raft.RPC

	mu     sync.Mutex
	newest commit
	wake   chan struct{}
}

func newCommitReceiver(committed func() uint64, incoming chan<- raft.RPC) *commitReceiver {
	return &commitReceiver{committed: committed, incoming: incoming, wake: make(chan struct{}, 1)}
}

func (r *commitReceiver) receive(c commit) {
	r.mu.Lock()
	if c.newerThan(r.newest) {
		r.newest = c
	}
	r.mu.Unlock()
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// run works until ctx ends.
func (r *commitReceiver) run(ctx context.Context) {
	for {
		select {
		case <-r.wake:
		case <-ctx.Done():
			return
		}
		// The entry itself may not have arrived yet.
		for try := 0; try < notifyTries && !r.pass(ctx); try++ {
			if !tick(ctx, notifyInterval) {
				return
			}
		}
	}
}

// pass passes the newest commit to raft. It returns true when there is nothing
// left to pass.
func (r *commitReceiver) pass(ctx context.Context) bool {
	r.mu.Lock()
	c := r.newest
	r.mu.Unlock()
	if r.committed() >= c.index {
		return true
	}
	answered := make(chan raft.RPCResponse, 1)
	select {
	case r.incoming <- raft.RPC{Command: commitMessage(c), RespChan: answered}:
	case <-ctx.Done():
		return true
	}
	select {
	case answer := <-answered:
		response, ok := answer.Response.(*raft.AppendEntriesResponse)
		return answer.Error != nil || !ok || response.Success || response.Term > c.term
	case <-ctx.Done():
		return true
	}
}
