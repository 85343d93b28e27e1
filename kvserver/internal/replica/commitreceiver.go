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

// commitReceiver keeps the newest commit that this member has heard of, until its own raft can take it. That is
// the commit in the answer to a forwarded batch, or in a message that came before its entry or during a long apply.
type commitReceiver struct {
	committed func() uint64 // the commit index that raft already knows
	awaitRoom func(context.Context)
	incoming  chan<- raft.RPC

	mu     sync.Mutex
	newest commit
	open   bool // raft has not taken newest yet
	wake   chan struct{}
}

func newCommitReceiver(committed func() uint64, awaitRoom func(context.Context), incoming chan<- raft.RPC) *commitReceiver {
	return &commitReceiver{committed: committed, awaitRoom: awaitRoom, incoming: incoming, wake: make(chan struct{}, 1)}
}

func (r *commitReceiver) receive(c commit) {
	r.mu.Lock()
	if c.newerThan(r.newest) {
		r.newest, r.open = c, true
	}
	r.mu.Unlock()
	r.retry()
}

// retry is called after each write to the log, which may have brought the committed entry.
func (r *commitReceiver) retry() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.open {
		return
	}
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
		r.awaitRoom(ctx)
		r.mu.Lock()
		c, open := r.newest, r.open
		r.mu.Unlock()
		if open && r.pass(ctx, c) {
			r.mu.Lock()
			r.open = r.newest != c
			r.mu.Unlock()
		}
	}
}

// pass passes a commit to raft. It returns false if raft lacks the entry.
func (r *commitReceiver) pass(ctx context.Context, c commit) bool {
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
