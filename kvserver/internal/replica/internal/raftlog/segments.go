package raftlog

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"muster/kvserver/disk"
	"muster/kvserver/internal/replica/internal/plant"
	"muster/kvserver/internal/replica/internal/raftlog/walrepair"
)

// Files are the files of the raft log.
type Files interface {
	types.VFS
	// SyncDir makes sure that the files in dir are found after a power loss.
	SyncDir(dir string) error
	// SegmentList returns a List.
	SegmentList() types.MetaStore
}

// OSFiles returns the files of the operating system.
func OSFiles() Files { return diskFiles{fs.New()} }

type diskFiles struct{ *fs.FS }

func (diskFiles) SyncDir(dir string) error { return disk.SyncDir(vfs.Default, dir) }

func (diskFiles) SegmentList() types.MetaStore { return &boltList{} }

// segmentList is raft-wal's list of the files of the log. It repairs what a
// stop has left, and never says of a file that it is complete before it is
// synced.
type segmentList struct {
	types.MetaStore
	files  Files
	late   *lateSync
	failed func(error) error // see lateFS
	had    uint64            // see Reopen
	logger hclog.Logger
}

// ErrFileMissing is wrapped when a file that had entries of the log was deleted.
var ErrFileMissing = errors.New("a file is missing")

// checkFiles finds deleted files before raft-wal opens the log. raft-wal would replace the newest
// segment by an empty one, and delete all segments if their list is gone.
func (l segmentList) checkFiles(dir string, state types.PersistentState) error {
	names, err := l.files.ListDir(dir)
	if err != nil {
		return fmt.Errorf("list the raft log: %w", err)
	}
	if state.NextSegmentID == 0 && slices.ContainsFunc(names, func(name string) bool { return filepath.Ext(name) == ".wal" }) {
		return fmt.Errorf("%w: %s", ErrFileMissing, metadb.FileName)
	}
	for _, s := range state.Segments {
		// A new segment is listed before its file is created.
		written := !s.SealTime.IsZero() || l.had >= s.BaseIndex
		if name := segment.FileName(s); written && !slices.Contains(names, name) {
			return fmt.Errorf("%w: %s", ErrFileMissing, name)
		}
	}
	return nil
}

// Load implements types.MetaStore.
func (l segmentList) Load(dir string) (types.PersistentState, error) {
	state, err := l.MetaStore.Load(dir)
	if err != nil {
		return state, err
	}
	if err := l.checkFiles(dir, state); err != nil {
		return state, err
	}
	if err := syncSegments(l.files, dir); err != nil {
		return state, err
	}
	if plant.SealedSegment {
		return state, nil
	}
	state, changed, err := walrepair.Repair(dir, l.files, state, func(cut walrepair.Cut) {
		// The member's log shows the errors of raft's libraries as warnings.
		l.logger.Error("removing an incomplete write from the end of the raft log",
			"file", filepath.Join(dir, cut.File), "offset", cut.Offset, "bytes", cut.Bytes, "index", cut.Index)
	})
	if err == nil && changed {
		err = l.MetaStore.CommitState(state)
	}
	return state, err
}

// CommitState implements types.MetaStore.
func (l segmentList) CommitState(state types.PersistentState) error {
	l.late.settle()
	if err := l.MetaStore.CommitState(state); err != nil {
		return l.failed(fmt.Errorf("write the list of raft log segments: %w", err))
	}
	return nil
}

// syncSegments makes sure of what a member that was killed had written and not
// synced: it will be found, and counted, like everything else.
func syncSegments(files Files, dir string) error {
	names, err := files.ListDir(dir)
	if err != nil {
		return fmt.Errorf("list the raft log: %w", err)
	}
	for _, name := range names {
		if filepath.Ext(name) != ".wal" {
			continue
		}
		file, err := files.OpenWriter(dir, name)
		if err == nil {
			err = errors.Join(file.Sync(), file.Close())
		}
		if err != nil {
			return fmt.Errorf("sync the raft log: %w", err)
		}
	}
	if err := files.SyncDir(dir); err != nil {
		return fmt.Errorf("sync the directory of the raft log: %w", err)
	}
	return nil
}

func segmentBytes() int {
	if plant.SealedSegment {
		return 64 << 10 // small, so that a crash meets the end of a segment
	}
	return wal.DefaultSegmentSize
}
