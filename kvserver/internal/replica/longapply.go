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

// Confirm is Linearize, except that it waits neither for a long apply on a working disk, nor as the leader for the disks of
// the followers. It always proves that a quorum follows the leader, but the state machine may lack the newest writes.
func (r *Replica) Confirm(ctx context.Context) error {
	return r.whenReady(ctx, func(ctx context.Context, index readIndex) error {
		// While no follower can sync, an early commit is never reached, and leases would expire although they are renewed.
		if r.leadership.current() == r.Member() {
			index.index = min(index.index, r.committed())
		}
		for !r.progress.inLongApply() || r.stalled() {
			attempt, cancel := context.WithTimeout(ctx, longApply/4)
			err := r.progress.cover(attempt, index)
			cancel()
			if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
				return err
			}
		}
		return nil
	})
}

// holdsCommits reports whether raft must not learn of more commits now.
func (e *engine) holdsCommits() bool {
	instance := e.currentRaft()
	applied, _ := e.machine.Applied()
	return instance != nil && instance.AppliedIndex() >= applied+maxUnapplied && e.progress.inLongApply()
}

// adapt changes a message of another member before raft sees it.
func (r *Replica) adapt(rpc raft.RPC, closed <-chan struct{}) raft.RPC {
	switch request := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		if r.holdsCommits() {
			if c, ok := commitOf(request); ok {
				r.commitReceiver.receive(c)
			}
			request.LeaderCommitIndex = min(request.LeaderCommitIndex, r.committed())
		}
	case *raft.RequestPreVoteRequest:
		r.admitCandidate(&request.RPCHeader, request.LastLogTerm, request.LastLogIndex)
	case *raft.RequestVoteRequest:
		r.admitCandidate(&request.RPCHeader, request.LastLogTerm, request.LastLogIndex)
	}
	return redundant{r.log, r.snapshots}.adapt(rpc, closed)
}

// awaitRoom waits while holdsCommits.
func (e *engine) awaitRoom(ctx context.Context) {
	for {
		applied, _ := e.machine.Applied()
		if !e.holdsCommits() || e.progress.wait(ctx, applied+1) != nil {
			return
		}
	}
}
