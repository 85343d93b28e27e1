package raftlog

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// DropMissing makes the copy of a log that lacks files usable. It keeps the entries that follow an
// applied index without a gap, and reports whether later ones are lost. Never use it for the log of a
// member, which has promised to keep those entries.
func DropMissing(dir string, applied uint64) (lost bool, err error) {
	list := &metadb.BoltMetaDB{}
	defer func() { err = errors.Join(err, list.Close()) }()
	state, err := list.Load(dir)
	if err != nil {
		return false, err
	}
	if state.NextSegmentID == 0 { // the list itself is missing
		return true, errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700))
	}
	var kept []types.SegmentInfo
	for _, s := range state.Segments {
		_, err := os.Stat(filepath.Join(dir, segment.FileName(s)))
		if !errors.Is(err, fs.ErrNotExist) || s.SealTime.IsZero() {
			kept = append(kept, s)
			continue
		}
		if s.MaxIndex <= applied {
			kept = nil
			continue
		}
		// raft-wal creates an empty file for a last segment that is not sealed.
		s.SealTime, s.MinIndex, s.MaxIndex, s.IndexStart = time.Time{}, s.BaseIndex, 0, 0
		kept, lost = append(kept, s), true
		break
	}
	state.Segments = kept
	return lost, list.CommitState(state)
}
