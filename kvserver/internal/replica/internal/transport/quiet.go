package transport

import (
	"time"

	"github.com/hashicorp/raft"
)

// repeatPause is the least time between two repetitions of an empty message.
const repeatPause = time.Millisecond

// quietPipeline leaves out the messages in which an idle leader repeats its commit index. A longer
// CommitTimeout would also delay the first of them. Heartbeats do not use the pipeline.
type quietPipeline struct {
	raft.AppendPipeline
	// repeat is after how much time such a message is sent nevertheless, to find a broken connection.
	repeat time.Duration

	told              struct{ previous, commit uint64 }
	toldAt, skippedAt time.Time
}

// AppendEntries implements raft.AppendPipeline. raft reads futures only from Consumer.
func (p *quietPipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if len(args.Entries) > 0 {
		return p.AppendPipeline.AppendEntries(args, resp)
	}
	repeats := args.PrevLogEntry == p.told.previous && args.LeaderCommitIndex == p.told.commit
	if repeats && time.Since(p.toldAt) < p.repeat {
		// A leadership transfer repeats the message without a pause, until the successor has confirmed the last entry.
		<-time.After(repeatPause - time.Since(p.skippedAt))
		p.skippedAt = time.Now()
		return nil, nil
	}
	p.told.previous, p.told.commit, p.toldAt = args.PrevLogEntry, args.LeaderCommitIndex, time.Now()
	return p.AppendPipeline.AppendEntries(args, resp)
}
