package raftlog

import (
	"errors"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// copiedAtOnce is how many bytes rewrite writes with one sync.
const copiedAtOnce = 4 << 20

// rewrite writes the entries that fill adds into new segments beside the old ones, and then replaces the list
// of segments in one step. raft-wal deletes the segments that are not listed when it opens the log.
func rewrite(dir string, files Files, list types.MetaStore, logger hclog.Logger, fill func(add func(*raft.Log) error) error) error {
	state, err := list.Load(dir)
	if err != nil {
		return err
	}
	// The names of the new segments must not be those that an interrupted attempt has left.
	present, err := segment.NewFiler(dir, files).List()
	if err != nil {
		return err
	}
	draft := &draftList{state: types.PersistentState{NextSegmentID: state.NextSegmentID}}
	for id := range present {
		draft.state.NextSegmentID = max(draft.state.NextSegmentID, id+1)
	}
	target, err := wal.Open(dir, wal.WithLogger(logger), wal.WithSegmentSize(segmentBytes()),
		wal.WithSegmentFiler(segment.NewFiler(dir, unlisted{files})), wal.WithMetaStore(draft))
	if err != nil {
		return err
	}
	var entries []*raft.Log
	size := 0
	flush := func() error {
		batch := sealed(entries)
		entries, size = nil, 0
		return target.StoreLogs(batch)
	}
	err = fill(func(entry *raft.Log) error {
		if entries, size = append(entries, entry), size+len(entry.Data); size < copiedAtOnce {
			return nil
		}
		return flush()
	})
	if err == nil {
		err = flush()
	}
	if err := errors.Join(err, target.Close(), files.SyncDir(dir)); err != nil {
		for _, s := range draft.state.Segments { // the disk may be full
			_ = files.Delete(dir, segment.FileName(s))
		}
		return err
	}
	return list.CommitState(draft.state)
}

// unlisted hides the old segments from the new log, which would delete them.
type unlisted struct{ types.VFS }

func (unlisted) ListDir(string) ([]string, error) { return nil, nil }

// draftList is a list of segments in memory, without term and vote.
type draftList struct {
	types.MetaStore
	state types.PersistentState
}

func (d *draftList) Load(string) (types.PersistentState, error) { return d.state, nil }

func (d *draftList) CommitState(state types.PersistentState) error {
	d.state = state
	return nil
}

func (*draftList) Close() error { return nil }
