package transport

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestCommitGoesAheadOfItsEntries(t *testing.T) {
	transport := &Transport{Config: Config{Committed: func() uint64 { return 5 }}, incoming: make(chan raft.RPC, 2)}
	for name, c := range map[string]struct{ term, previous, entries, commit, want uint64 }{
		"the previous entry is committed":  {3, 6, 1, 6, 6},
		"an earlier one is":                {3, 8, 1, 6, 6},
		"own entries behind it may differ": {3, 6, 3, 9, 6},
		"nothing new":                      {3, 6, 1, 5, 0},
		"no sync to wait for":              {3, 6, 0, 6, 0},
		"another term":                     {4, 6, 1, 6, 0},
	} {
		whole := &raft.AppendEntriesRequest{
			Term: c.term, PrevLogEntry: c.previous, LeaderCommitIndex: c.commit, Entries: make([]*raft.Log, c.entries),
		}
		ahead := transport.commitAhead(whole, 3)
		if ahead == nil && c.want == 0 {
			continue
		}
		if ahead == nil || ahead.LeaderCommitIndex != c.want || ahead.PrevLogEntry != c.previous || len(ahead.Entries) > 0 {
			t.Fatalf("%s: %+v goes ahead, want the commit %d", name, ahead, c.want)
		}
		transport.deliverAfter(ahead, raft.RPC{Command: whole})
		if first, second := <-transport.incoming, <-transport.incoming; first.Command != ahead || second.Command != whole {
			t.Errorf("%s: raft gets %+v, then %+v", name, first.Command, second.Command)
		}
	}
}
