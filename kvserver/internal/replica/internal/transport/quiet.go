package transport

import (
	"time"

	"github.com/hashicorp/raft"
)

// quietPipeline leaves out the messages in which an idle leader repeats its commit index. A longer
// CommitTimeout would also delay the first of them. Heartbeats do not use the pipeline.
type quietPipeline struct {
	raft.AppendPipeline
	// repeat is after how much time such a message is sent nevertheless, to find a broken connection.
	repeat time.Duration

	told   uint64 // the commit index
	toldAt time.Time
}

// AppendEntries implements raft.AppendPipeline. raft reads futures only from Consumer.
func (p *quietPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if idle := len(args.Entries) == 0 && args.PrevLogEntry == args.LeaderCommitIndex; idle {
		if args.LeaderCommitIndex == p.told && time.Since(p.toldAt) < p.repeat {
			return nil, nil
		}
		p.told, p.toldAt = args.LeaderCommitIndex, time.Now()
	}
	return p.AppendPipeline.AppendEntries(args, resp)
}
