package replica

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// longApply is how long an apply runs before the work that can do without it stops waiting.
	longApply = 200 * time.Millisecond
	// maxUnapplied is half of raft's queue for the state machine. With a full queue raft's main loop
	// blocks, and the member neither stores entries nor votes.
	maxUnapplied = 64
)

func (p *progress) inLongApply() bool {
	return p.applies.Pending(time.Now()) >= longApply
}

// Confirm is Linearize, except that it does not wait for a long apply on a working disk. It always
// proves that a quorum follows the leader, but the state machine may lack the newest writes.
func (r *Replica) Confirm(ctx context.Context) error {
	return r.whenReady(ctx, func(ctx context.Context, index uint64) error {
		for !r.progress.inLongApply() || r.stalled() {
			attempt, cancel := context.WithTimeout(ctx, longApply/4)
			err := r.progress.wait(attempt, index)
			cancel()
			if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
				return err
			}
		}
		return nil
	})
}

// holdsCommits reports whether raft must not learn of more commits now. The leader repeats its
// commit index in later messages.
func (e *engine) holdsCommits() bool {
	instance := e.currentRaft()
	applied, _ := e.machine.Applied()
	return instance != nil && instance.AppliedIndex() >= applied+maxUnapplied && e.progress.inLongApply()
}

// adapt changes a message of another member before raft sees it.
func (e *engine) adapt(rpc raft.RPC, closed <-chan struct{}) raft.RPC {
	switch request := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		if e.holdsCommits() {
			request.LeaderCommitIndex = min(request.LeaderCommitIndex, e.committed())
		}
	case *raft.RequestPreVoteRequest:
		e.admitCandidate(&request.RPCHeader, request.LastLogTerm, request.LastLogIndex)
	case *raft.RequestVoteRequest:
		e.admitCandidate(&request.RPCHeader, request.LastLogTerm, request.LastLogIndex)
	}
	return redundant{e.log, e.snapshots}.adapt(rpc, closed)
}

func (r *Replica) receiveCommit(c commit) {
	if !r.holdsCommits() {
		r.commitReceiver.receive(c)
	}
}
