package replica

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"

	"muster/kvserver/internal/replica/internal/raftlog"
	"muster/kvserver/internal/replica/internal/snapshotstore"
)

// errLogIsAhead keeps raft from installing a snapshot. The leader gets a success.
var errLogIsAhead = errors.New("the snapshot is not needed, because this member has later entries of the same leader")

// redundant handles messages in which a leader sends what this member has already. They
// arrive when the network has delayed a request or lost an answer.
type redundant struct {
	log       *raftlog.Log
	snapshots *snapshotstore.Store
}

// adapt returns the message that raft gets instead.
func (r redundant) adapt(rpc raft.RPC, closed <-chan struct{}) raft.RPC {
	switch request := rpc.Command.(type) {
	case *raft.InstallSnapshotRequest:
		return r.guardLog(rpc, request, closed)
	case *raft.AppendEntriesRequest:
		if first, err := r.log.FirstIndex(); err == nil {
			anchorAt(request, first)
		}
	}
	return rpc
}

// guardLog keeps the log if it is ahead of a snapshot. raft deletes its whole log after an
// installation, also entries that it has confirmed and that the leader has committed since.
//
// The check runs when raft reads the snapshot. That is in raft's main loop, where no
// entries can arrive between the check and the installation, and no other snapshot between
// Expect and the first write.
func (r redundant) guardLog(rpc raft.RPC, request *raft.InstallSnapshotRequest, closed <-chan struct{}) raft.RPC {
	answers := make(chan raft.RPCResponse, 1)
	go func() {
		select {
		case answer := <-answers:
			if response, ok := answer.Response.(*raft.InstallSnapshotResponse); ok && errors.Is(answer.Error, errLogIsAhead) {
				response.Success, answer.Error = true, nil
			}
			rpc.RespChan <- answer
		case <-closed:
		}
	}()
	attempt := acceptAttempt(request)
	reader := &checkedReader{rpc.Reader, func() error {
		r.snapshots.Expect(attempt)
		index, term, err := r.lastEntry()
		// With an entry of the leader's own term, the log equals the leader's up to there. Entries of
		// earlier terms behind the snapshot are not committed, or the leader would not have sent it.
		if err == nil && term == request.Term && index > request.LastLogIndex {
			return errLogIsAhead
		}
		return err
	}}
	return raft.RPC{Command: request, Reader: reader, RespChan: answers}
}

// lastEntry returns the end of the log, or of the snapshot if that is later.
func (r redundant) lastEntry() (index, term uint64, err error) {
	last, err := r.log.LastIndex()
	if err != nil {
		return 0, 0, fmt.Errorf("read the raft log: %w", err)
	}
	if index, term = r.snapshots.Position(); index >= last {
		return index, term, nil
	}
	var entry raft.Log
	if err := r.log.GetLog(last, &entry); err != nil {
		return 0, 0, fmt.Errorf("read the last entry of the raft log: %w", err)
	}
	return entry.Index, entry.Term, nil
}

// anchorAt makes a request begin after the first entry of the log if it begins before it.
// raft looks for the previous entry in its log only. It would reject the entries that follow
// a snapshot when they arrive again, and the leader would send the snapshot forever.
func anchorAt(request *raft.AppendEntriesRequest, first uint64) {
	if request.PrevLogEntry == 0 || request.PrevLogEntry >= first {
		return
	}
	if skipped := first - request.PrevLogEntry; skipped <= uint64(len(request.Entries)) {
		previous := request.Entries[skipped-1]
		request.PrevLogEntry, request.PrevLogTerm, request.Entries = previous.Index, previous.Term, request.Entries[skipped:]
	}
}

// checkedReader runs a check before its first read.
type checkedReader struct {
	source io.Reader
	check  func() error
}

func (r *checkedReader) Read(p []byte) (int, error) {
	if check := r.check; check != nil {
		r.check = nil
		if err := check(); err != nil {
			// The sender reads the answer only when it has sent everything.
			_, _ = io.Copy(io.Discard, r.source)
			return 0, err
		}
	}
	return r.source.Read(p)
}
