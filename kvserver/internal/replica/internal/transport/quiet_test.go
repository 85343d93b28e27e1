package transport

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

type notingPipeline struct {
	raft.AppendPipeline
	last *raft.AppendEntriesRequest
}

func (p *notingPipeline) AppendEntries(args *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.last = args
	return nil, nil
}

func TestIdleLeaderRarelyRepeatsItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := &notingPipeline{}
		pipeline := &quietPipeline{AppendPipeline: network, repeat: time.Second}
		for i, step := range []struct {
			after            time.Duration
			previous, commit uint64
			entries          int
			sent             bool
		}{{0, 5, 5, 0, true}, {0, 5, 5, 0, false}, {time.Second, 5, 5, 0, true}, {0, 5, 5, 1, true}, {0, 6, 5, 0, true}, {0, 6, 6, 0, true}, {0, 6, 6, 0, false}} {
			<-time.After(step.after)
			args := &raft.AppendEntriesRequest{PrevLogEntry: step.previous, LeaderCommitIndex: step.commit, Entries: make([]*raft.Log, step.entries)}
			if _, err := pipeline.AppendEntries(args, nil); err != nil || (network.last == args) != step.sent {
				t.Errorf("message %d, %+v: %v", i, step, err)
			}
		}
	})
}

// raft's loop would otherwise keep a processor busy for a round trip.
func TestLeadershipTransferDoesNotSpin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pipeline, began := &quietPipeline{AppendPipeline: &notingPipeline{}, repeat: time.Second}, time.Now()
		for range 102 {
			_, _ = pipeline.AppendEntries(&raft.AppendEntriesRequest{PrevLogEntry: 6, LeaderCommitIndex: 5}, nil)
		}
		if took := time.Since(began); took != 100*repeatPause {
			t.Errorf("the repetitions take %v on the simulated clock", took)
		}
	})
}
