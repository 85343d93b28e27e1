package raftlog

import (
	"encoding/binary"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// trimSealed frees the preallocated space behind the end of the sealed segments. raft-wal seals a
// segment, however empty, whenever the entries of a deposed leader are cut off. After an error the
// space stays in use until the segment is deleted.
func (l *Log) trimSealed() {
	state, err := l.list.Load(l.dir)
	if err != nil {
		return
	}
	for _, s := range state.Segments {
		if !s.SealTime.IsZero() && s.IndexStart+releaseStep < uint64(s.SizeLimit) {
			trim(filepath.Join(l.dir, segment.FileName(s)), s)
		}
	}
}

// trim cuts a segment behind its last two frames, the index and the commit.
func trim(path string, s types.SegmentInfo) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return
	}
	defer file.Close() //nolint:errcheck // no data is written
	const headerBytes = 8
	var header [headerBytes]byte
	index := int64(s.IndexStart)
	if _, err := file.ReadAt(header[:], index-headerBytes); err != nil || header[0] != segment.FrameIndex {
		return
	}
	commit := index + (int64(binary.LittleEndian.Uint32(header[4:]))+headerBytes-1)/headerBytes*headerBytes
	if _, err := file.ReadAt(header[:], commit); err == nil && header[0] == segment.FrameCommit {
		_ = file.Truncate(commit + headerBytes)
	}
}
