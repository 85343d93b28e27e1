package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"muster/kvserver/disk"
	"muster/kvserver/internal/replica/internal/raftlog"
	"muster/kvserver/internal/store/machine"
)

// ErrDeleted is returned for entries that are not in the raft log any more.
var ErrDeleted = errors.New("the raft log does not reach back that far")

// Committed returns entries of the raft log that this member has applied, from one after an
// index on, up to about a number of bytes. There are none if it has applied no further one.
func (r *Replica) Committed(after uint64, bytes int) ([]*raft.Log, error) {
	applied, _ := r.machine.Applied()
	var logs []*raft.Log
	for index := after + 1; index <= applied && bytes > 0; index++ {
		entry := &raft.Log{}
		if err := r.log.GetLog(index, entry); errors.Is(err, raft.ErrLogNotFound) {
			return nil, fmt.Errorf("entry %d: %w", index, ErrDeleted)
		} else if raftlog.IsDamage(err) { // the backup continues with a snapshot
			return nil, fmt.Errorf("%w: %w", err, ErrDeleted)
		} else if err != nil {
			return nil, fmt.Errorf("read the raft log: %w", err)
		}
		logs = append(logs, entry)
		bytes -= len(entry.Data)
	}
	return logs, nil
}

// Archived says that the continuous backup goes up to an entry, so that the log need not keep
// earlier ones. See Config.BacklogBytes.
func (r *Replica) Archived(index uint64) { r.log.Backlog.From.Store(index) }

// ApplyLog applies entries of a raft log to a state machine outside a cluster. Those that it
// has applied are skipped.
func ApplyLog(m *machine.Machine, logs []*raft.Log) error {
	entries, _, err := machineEntries(logs)
	if err != nil || len(entries) == 0 {
		return err
	}
	if _, err := m.Apply(entries, nil); err != nil {
		return fmt.Errorf("apply the raft log up to index %d: %w", logs[len(logs)-1].Index, err)
	}
	return nil
}

// replayed is how many entries are applied at once.
const replayed = 64

// replay applies the log up to an index. snapshot is the index of the last snapshot.
func replay(ctx context.Context, log *raftlog.Log, m *machine.Machine, snapshot, last uint64) error {
	applied, _ := m.Applied()
	for next := applied + 1; next <= last && ctx.Err() == nil; {
		logs := make([]*raft.Log, min(replayed, last-next+1))
		for i := range logs {
			logs[i] = &raft.Log{}
			err := log.GetLog(next, logs[i])
			if errors.Is(err, raft.ErrLogNotFound) && next <= snapshot { // one of raft's own, before the snapshot
				logs[i].Index, logs[i].Type = next, raft.LogNoop
				err = nil
			}
			if err != nil {
				return withRepair(disk.Damaged("the raft log", err), m, "DIR")
			}
			next++
		}
		if err := ApplyLog(m, logs); err != nil {
			return err
		}
	}
	return ctx.Err()
}
