package replica

import (
	"encoding/binary"
	"errors"

	"github.com/hashicorp/raft"
)

// errOtherTerm is returned when a batch has reached raft after the end of its term. Nothing was appended.
var errOtherTerm = errors.New("the batch is for another term")

// entryFor returns an entry that termFence stores only in the term.
func entryFor(term uint64, batch []byte) raft.Log {
	return raft.Log{Data: batch, Extensions: binary.BigEndian.AppendUint64(nil, term)}
}

// termFence binds a batch to its term. raft chooses the term of an entry in its main loop, and this member
// can lose and win an election between any earlier check and that moment. After a refusal raft steps down.
type termFence struct{ *raft.LogCache }

// StoreLogs implements raft.LogStore. It removes the term of entryFor, so no log and no other member sees it.
func (f termFence) StoreLogs(entries []*raft.Log) error {
	for _, entry := range entries {
		if len(entry.Extensions) == 0 {
			continue
		}
		if len(entry.Extensions) != 8 || binary.BigEndian.Uint64(entry.Extensions) != entry.Term {
			return errOtherTerm
		}
		entry.Extensions = nil
	}
	return f.LogCache.StoreLogs(entries)
}
