package replica

import (
	"sync"

	"github.com/hashicorp/raft"
)

// announcements let the followers apply a batch while the leader does. raft reports a commit only after the apply.
// A batch is known by the address of its bytes, which raft hands to the state machine without a copy.
type announcements struct{ waiting sync.Map }

func (a *announcements) add(payload []byte, announce func(index uint64)) {
	a.waiting.Store(&payload[0], announce)
}

// withdraw returns false if the batch was announced.
func (a *announcements) withdraw(payload []byte) bool {
	_, waited := a.waiting.LoadAndDelete(&payload[0])
	return waited
}

// committed announces the entries of a term, before they are applied.
func (a *announcements) committed(entries []*raft.Log, term uint64) {
	for _, entry := range entries {
		if entry.Term != term || len(entry.Data) == 0 {
			continue
		}
		if announce, waited := a.waiting.LoadAndDelete(&entry.Data[0]); waited {
			announce.(func(uint64))(entry.Index)
		}
	}
}
