package raftlog

import (
	"context"
	"errors"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// copiedAtOnce is how many bytes rewrite writes with one sync.
const copiedAtOnce = 4 << 20

// Decompress rewrites a log that is not open, so that it has only plain entries. The other arguments
// are those of Reopen.
func Decompress(ctx context.Context, dir string, files Files, had uint64, logger hclog.Logger) (err error) {
	if files == nil {
		files = OSFiles()
	}
	old, err := Reopen(dir, files, had, logger, func(error) {})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, old.Close()) }()
	first, err := old.FirstIndex()
	if err != nil || old.Length() == 0 {
		return err
	}
	return rewrite(dir, files, old.list, logger, func(add func(*raft.Log) error) error {
		for next, end := first, first+old.Length(); next < end && ctx.Err() == nil; next++ {
			entry := &raft.Log{}
			if err := old.GetLog(next, entry); err != nil {
				return err
			}
			if err := add(entry); err != nil {
				return err
			}
		}
		return ctx.Err()
	})
}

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
