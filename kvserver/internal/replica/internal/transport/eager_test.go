package transport

import (
	"fmt"
	"testing"

	"github.com/hashicorp/raft"
)

// sendingPipeline has room for one entry in a message.
type sendingPipeline struct {
	raft.AppendPipeline
	sent []*raft.AppendEntriesRequest
}

func (p *sendingPipeline) AppendEntries(args *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	bound(args, 1)
	p.sent = append(p.sent, args)
	return nil, nil
}

func TestFollowerGetsAllCommittedEntriesAtOnce(t *testing.T) {
	for name, c := range map[string]struct {
		commit, unreadable, term uint64
		want                     string // the previous entry, the entry and the commit index of each message
	}{
		"behind":              {13, 0, 2, "[[10 11 11] [11 12 12] [12 13 13]]"},
		"not committed":       {10, 0, 2, "[[10 11 10]]"},
		"an unreadable entry": {20, 13, 2, "[[10 11 11] [11 12 12]]"},
		"deposed":             {20, 0, 3, "[[10 11 11]]"},
	} {
		network, leader := &sendingPipeline{}, &Transport{}
		leader.View = func() (term, leads uint64) { return c.term, leader.Self }
		leader.Entry = func(index uint64, entry *raft.Log) error {
			if *entry = (raft.Log{Index: index, Term: 2, Data: []byte("data")}); index == c.unreadable {
				return raft.ErrLogNotFound
			}
			return nil
		}
		args := &raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 10, LeaderCommitIndex: c.commit, Entries: []*raft.Log{{Index: 11, Term: 2}}}
		_, err := eagerPipeline{network, leader}.AppendEntries(args, nil)
		var got [][3]uint64
		for _, message := range network.sent {
			got = append(got, [3]uint64{message.PrevLogEntry, message.Entries[0].Index, message.LeaderCommitIndex})
		}
		if last := args.Entries[len(args.Entries)-1].Index; err != nil || fmt.Sprint(got) != c.want || last != got[len(got)-1][1] {
			t.Errorf("%s: %v, and raft goes on after %d (%v)", name, got, last, err)
		}
	}
}
