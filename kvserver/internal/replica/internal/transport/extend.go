package transport

import (
	"github.com/hashicorp/raft"

	"muster/kvserver/internal/replica/internal/compressed"
)

// maxEntries bounds a message, so that it cannot fill raft's queue for the state machine.
const maxEntries = 4096

// extend adds committed entries to a message, up to a size. A follower syncs once for each message,
// and with a slow disk raft's 64 entries would never let it catch up. A higher MaxAppendEntries
// would make raft read that many large entries for each message.
//
// A member that is being deposed may have read entries of two leaders, so it adds none.
func (t *Transport) extend(args *raft.AppendEntriesRequest, most int) {
	size, given := 0, len(args.Entries)
	for _, entry := range args.Entries {
		size += compressed.PlainSize(entry)
	}
	for n := len(args.Entries); n > 0 && n < maxEntries && size < most; n++ {
		next := args.Entries[n-1].Index + 1
		if next > args.LeaderCommitIndex {
			break
		}
		entry := &raft.Log{}
		if t.Entry(next, entry) != nil {
			break // raft reads it for its next message
		}
		args.Entries, size = append(args.Entries, entry), size+len(entry.Data)
	}
	if term, _ := t.View(); term != args.Term {
		args.Entries = args.Entries[:given]
	}
}
