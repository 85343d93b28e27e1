package transport

import (
	"time"

	"github.com/hashicorp/raft"
)

// commitAhead returns a message without its entries if it commits earlier ones, and otherwise nil. raft reads the
// commit index only after it has synced the entries, and clients would wait for that. The leader could have sent
// the shorter message itself, and raft checks it like any other.
func (t *Transport) commitAhead(command any, term uint64) *raft.AppendEntriesRequest {
	request, ok := command.(*raft.AppendEntriesRequest)
	running := term != 0
	if !ok || !running || len(request.Entries) == 0 || request.Term != term {
		return nil
	}
	index := min(request.LeaderCommitIndex, request.PrevLogEntry)
	if index <= t.Committed() {
		return nil
	}
	ahead := *request
	ahead.Entries, ahead.LeaderCommitIndex = nil, index
	return &ahead
}

// deliverAfter gives raft the result of commitAhead and then the whole message. The first response is discarded.
func (t *Transport) deliverAfter(commit *raft.AppendEntriesRequest, rpc raft.RPC) {
	select {
	case t.incoming <- raft.RPC{Command: commit, RespChan: make(chan raft.RPCResponse, 1)}:
		t.deliver(rpc, nil)
	case <-time.After(longestWait):
		rpc.Respond(nil, errBusy)
	case <-t.closed:
	}
}
