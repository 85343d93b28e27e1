package replica

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// The newest commit is passed to raft once, when there is room.
func TestCommitIsPassedToRaft(t *testing.T) {
	for known, want := range map[uint64]int{6: 1, 7: 0} {
		synctest.Test(t, func(t *testing.T) {
			incoming, room := make(chan raft.RPC, 4), make(chan struct{})
			l := newCommitReceiver(func() uint64 { return known }, func(context.Context) { <-room }, incoming)
			l.receive(commit{leader: 1, term: 3, index: 5})
			l.receive(commit{leader: 1, term: 3, index: 7})
			l.receive(commit{leader: 2, term: 2, index: 9})
			go l.run(t.Context())
			if synctest.Wait(); len(incoming) > 0 {
				t.Error("raft gets a commit during a long apply")
			}
			close(room)
			if synctest.Wait(); len(incoming) != want {
				t.Fatalf("raft knows of entry %d, and gets %d messages, want %d", known, len(incoming), want)
			}
			for range want {
				request := (<-incoming).Command.(*raft.AppendEntriesRequest)
				if c, ok := commitOf(request); !ok || c != (commit{leader: 1, term: 3, index: 7}) {
					t.Errorf("the message is %+v", request)
				}
			}
		})
	}
}

// A batch whose leader is lost, or which it refuses, is told apart by request.
func TestPick(t *testing.T) {
	batch := []proposal{{origin: 0}, {origin: 1}, {origin: 2}}
	picked, rest := pick(batch, []uint32{2, 0, 9})
	if len(picked) != 2 || picked[0].origin != 0 || picked[1].origin != 2 || len(rest) != 1 || rest[0].origin != 1 {
		t.Errorf("picked %v, left %v", picked, rest)
	}
}
