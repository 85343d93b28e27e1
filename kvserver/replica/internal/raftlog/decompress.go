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

// copiedAtOnce is how many bytes Decompress writes with one sync.
const copiedAtOnce = 4 << 20

// Decompress rewrites a log that is not open, so that it has only plain entries. The other arguments
// are those of Reopen.
//
// It writes new segments beside the old ones, and then replaces the list of segments in one step.
// raft-wal deletes the segments that are not listed when it opens the log.
func Decompress(ctx context.Context, dir string, files Files, had uint64, logger hclog.Logger) (err error) {
	if files == nil {
		files = OSFiles()
	}
	old, err := Reopen(dir, files, had, logger, func(error) {})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, old.Close()) }()
	state, err := old.list.Load(dir)
	if err != nil || old.Length() == 0 {
		return err
	}
	draft := &draftList{state: types.PersistentState{NextSegmentID: state.NextSegmentID}}
	plain, err := wal.Open(dir, wal.WithLogger(logger), wal.WithSegmentSize(segmentBytes()),
		wal.WithSegmentFiler(segment.NewFiler(dir, unlisted{files})), wal.WithMetaStore(draft))
	if err != nil {
		return err
	}
	if err := errors.Join(old.copyTo(ctx, plain), plain.Close(), files.SyncDir(dir)); err != nil {
		for _, s := range draft.state.Segments { // the disk may be full
			_ = files.Delete(dir, segment.FileName(s))
		}
		return err
	}
	return old.list.CommitState(draft.state)
}

func (l *Log) copyTo(ctx context.Context, target raft.LogStore) error {
	next, err := l.FirstIndex()
	if err != nil {
		return err
	}
	for end := next + l.Length(); next < end && ctx.Err() == nil; {
		var entries []*raft.Log
		for size := 0; next < end && size < copiedAtOnce; next++ {
			entry := &raft.Log{}
			if err := l.GetLog(next, entry); err != nil {
				return err
			}
			entries, size = append(entries, entry), size+len(entry.Data)
		}
		if err := target.StoreLogs(sealed(entries)); err != nil {
			return err
		}
	}
	return ctx.Err()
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
