// Package walrepair makes the files of a raft-wal log consistent before
// raft-wal opens them. raft-wal 0.4.2 handles only some of the states that a
// crash can leave behind:
//
//   - A full segment is first sealed in its own file and later in the list of
//     segments. After a stop in between raft-wal refuses every write.
//   - After a torn write raft-wal continues over the remains of it. The next
//     recovery can take these remains for entries.
//   - raft-wal ends the log at the first frame that it cannot read, and at a last
//     write with a wrong checksum, also when the file was damaged later.
package walrepair

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"muster/kvserver/disk"
)

// Cut is an incomplete write that was removed from the end of the log.
type Cut struct {
	File          string
	Offset, Bytes int64
	// Index is that of its first entry.
	Index uint64
}

// Repair repairs the last segment in dir, and returns the list of segments
// that describes the files then. The caller stores the list when it changed.
// Everything that Repair relies on is synced when it returns. The error is
// disk.ErrDamaged for a file whose content changed after it was written.
// It calls report before it removes an incomplete write.
func Repair(
	dir string, files types.VFS, state types.PersistentState, report func(Cut),
) (repaired types.PersistentState, changed bool, err error) {
	if len(state.Segments) == 0 || !state.Segments[len(state.Segments)-1].SealTime.IsZero() {
		return state, false, nil
	}
	tail := state.Segments[len(state.Segments)-1]
	name := segment.FileName(tail)
	file, err := files.OpenWriter(dir, name)
	if errors.Is(err, fs.ErrNotExist) {
		return state, false, nil // raft-wal lists a new segment before it makes the file
	}
	if err != nil {
		return state, false, fmt.Errorf("open the raft log: %w", err)
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	found, err := clean(file, tail, report)
	if errors.Is(err, errChanged) {
		return state, false, disk.Damaged(filepath.Join(dir, name), err)
	}
	if err != nil {
		return state, false, fmt.Errorf("repair the raft log %s: %w", filepath.Join(dir, name), err)
	}
	if found.indexStart == 0 {
		return state, false, nil
	}
	return rotate(state, found), true, nil
}

// clean removes what follows the last complete write, and returns what the
// segment holds. It leaves a damaged file as it is.
func clean(file types.WritableFile, info types.SegmentInfo, report func(Cut)) (content, error) {
	found, err := scan(file)
	if err != nil {
		return content{}, err
	}
	if found.entries == 0 {
		found = content{} // raft-wal writes an empty segment from its start
	}
	end, size, err := lastNonZero(file, found.end)
	if err != nil {
		return content{}, err
	}
	short := size < int64(info.SizeLimit)
	if short && wasTruncated(found, end, size) {
		return content{}, fmt.Errorf("%w: it has %d of %d bytes", errChanged, size, info.SizeLimit)
	}
	if end > found.end {
		if err := removeTorn(file, info, found, end, report); err != nil {
			return content{}, err
		}
	}
	if short { // a stop or a full disk has interrupted its creation
		if err := clearRange(file, int64(info.SizeLimit)-1, int64(info.SizeLimit)); err != nil {
			return content{}, fmt.Errorf("extend the segment: %w", err)
		}
	}
	if err := writeAgain(file, found.last, found.end); err != nil {
		return content{}, fmt.Errorf("write the last entries again: %w", err)
	}
	return found, file.Sync()
}

// wasTruncated judges a file that is smaller than a new segment, and has data up to end. The sync of the first
// write has made the size durable. Releases before 0.9.0 also appended to a file whose creation was interrupted,
// which then ends with a complete write, and hardly ever with a block.
func wasTruncated(found content, end, size int64) bool {
	endsWithABlock := end == size && size%blockBytes == 0
	return found.entries > 0 && (end > found.end || endsWithABlock)
}

// removeTorn clears the file from the last complete write to end, if a torn write explains what is there.
func removeTorn(file types.WritableFile, info types.SegmentInfo, found content, end int64, report func(Cut)) error {
	r := remains{data: make([]byte, end-found.end), start: found.end, next: info.BaseIndex + uint64(found.entries)}
	if _, err := readAt(file, r.data, r.start); err != nil {
		return err
	}
	if err := r.requireTorn(); err != nil {
		return err
	}
	report(Cut{File: segment.FileName(info), Offset: r.start, Bytes: end - r.start, Index: r.next})
	if err := clearRange(file, r.start, end); err != nil {
		return fmt.Errorf("remove an incomplete write: %w", err)
	}
	return nil
}

// writeAgain writes what a part of the file has. When a sync failed, Linux keeps
// the data in memory and takes it for written: only what is written again gets to
// the disk with the next sync.
func writeAgain(file types.WritableFile, start, end int64) error {
	chunk := make([]byte, chunkBytes)
	for at := start; at < end; {
		n, err := readAt(file, chunk[:min(chunkBytes, end-at)], at)
		if err != nil {
			return err
		}
		if _, err := file.WriteAt(chunk[:n], at); err != nil {
			return err
		}
		at += int64(n)
	}
	return nil
}

// rotate seals the last segment in the list and adds the next one, as raft-wal
// does when a segment is full.
func rotate(state types.PersistentState, found content) types.PersistentState {
	state.Segments = slices.Clone(state.Segments)
	tail := &state.Segments[len(state.Segments)-1]
	tail.SealTime = time.Now()
	tail.MaxIndex = tail.BaseIndex + uint64(found.entries) - 1
	tail.IndexStart = uint64(found.indexStart)
	next := types.SegmentInfo{
		ID:        state.NextSegmentID,
		BaseIndex: tail.MaxIndex + 1, MinIndex: tail.MaxIndex + 1,
		SizeLimit: tail.SizeLimit, Codec: tail.Codec, CreateTime: tail.SealTime,
	}
	state.Segments = append(state.Segments, next)
	state.NextSegmentID++
	return state
}

const (
	// blockBytes is the usual unit of a file system.
	blockBytes = 4096
	chunkBytes = 1 << 20
)

var zeros [chunkBytes]byte

// lastNonZero returns the offset behind the last frame header's worth of bytes
// that are not all zero, at least start. Frames begin at multiples of that.
// It also returns the size of the file.
func lastNonZero(file types.ReadableFile, start int64) (last, size int64, err error) {
	chunk := make([]byte, chunkBytes)
	last = start
	for at := start; ; at += chunkBytes {
		n, err := readAt(file, chunk, at)
		if err != nil {
			return 0, 0, err
		}
		if !isZero(chunk[:n]) {
			used := len(bytes.TrimRight(chunk[:n], "\x00"))
			last = at + int64(used+frameHeaderBytes-1)/frameHeaderBytes*frameHeaderBytes
		}
		if n < len(chunk) {
			return last, at + int64(n), nil
		}
	}
}

func clearRange(file types.WritableFile, start, end int64) error {
	for at := start; at < end; {
		n, err := file.WriteAt(zeros[:min(chunkBytes, end-at)], at)
		if err != nil {
			return err
		}
		at += int64(n)
	}
	return nil
}

// isZero takes at most chunkBytes.
func isZero(data []byte) bool { return bytes.Equal(data, zeros[:len(data)]) }

// readAt is ReadAt without an error at the end of the file.
func readAt(file types.ReadableFile, p []byte, at int64) (int, error) {
	n, err := file.ReadAt(p, at)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return n, err
}
