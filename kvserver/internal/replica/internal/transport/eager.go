package transport

import "github.com/hashicorp/raft"

// eagerPipeline goes on sending until a follower has all committed entries. raft sends one message for each new entry or
// CommitTimeout, so a follower of a quiet cluster would catch up at the pace of that timer. The pipeline below blocks
// while the connection is full or an answer is overdue, which bounds the memory.
type eagerPipeline struct {
	raft.AppendPipeline
	transport *Transport
}

// AppendEntries implements raft.AppendPipeline. raft continues after the last entry that args has afterwards.
func (p eagerPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	next := *args
	for {
		part := next // raft reads it again with the answer
		future, err := p.AppendPipeline.AppendEntries(&part, resp)
		if err != nil || len(part.Entries) == 0 {
			return future, err
		}
		args.Entries = part.Entries
		last, first := part.Entries[len(part.Entries)-1], &raft.Log{}
		if last.Index >= args.LeaderCommitIndex || p.transport.Entry(last.Index+1, first) != nil {
			return future, nil //nolint:nilerr // raft reads that entry next, and knows what to do about its error
		}
		if term, leader := p.transport.View(); term != args.Term || leader != p.transport.Self {
			return future, nil
		}
		next.PrevLogEntry, next.PrevLogTerm, next.Entries = last.Index, last.Term, []*raft.Log{first}
		resp = &raft.AppendEntriesResponse{}
	}
}
