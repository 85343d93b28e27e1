package raftlog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
	bolterrors "go.etcd.io/bbolt/errors"

	"muster/kvserver/disk"
	"muster/kvserver/internal/replica/internal/raftlog/walrepair"
)

// IsDamage reports whether a log could not be opened or read because its files are not what was written.
func IsDamage(err error) bool {
	kinds := []error{disk.ErrDamaged, errChecksum, types.ErrCorrupt, bolterrors.ErrInvalid, bolterrors.ErrChecksum}
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}

// CheckSealed reads the entries from first to last that are in sealed segments. Opening a log verifies only its last segment.
func (l *Log) CheckSealed(first, last uint64) error {
	state, err := l.list.Load(l.dir)
	if err != nil {
		return fmt.Errorf("read the list of raft log segments: %w", err)
	}
	for _, s := range state.Segments {
		for index := max(first, s.MinIndex); !s.SealTime.IsZero() && index <= min(last, s.MaxIndex); index++ {
			if err := l.getAsStored(index, &raft.Log{}); err != nil {
				return disk.Damaged(l.dir, err)
			}
		}
	}
	return nil
}

// Usable is what can be kept of a log with damaged or missing files.
type Usable struct {
	// First and Last are the whole entries that continue the database without a gap. Both are 0 if there are none.
	First, Last uint64
	// Lost reports that the log had entries behind those and behind the database, or may have had some.
	Lost bool

	dir     string
	files   Files
	covered uint64
	state   types.PersistentState
}

// FindUsable reads a log that is not open, for a database that has all entries up to covered. It changes nothing.
func FindUsable(dir string, files Files, covered uint64) (*Usable, error) {
	if files == nil {
		files = OSFiles()
	}
	u := &Usable{dir: dir, files: files, covered: covered}
	list := files.SegmentList()
	state, err := list.Load(dir)
	if err = errors.Join(err, list.Close()); IsDamage(err) || err == nil && state.NextSegmentID == 0 {
		u.Lost = true // without the list, deleted entries cannot be told from the others
		return u, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the list of raft log segments: %w", err)
	}
	u.state = state
	endIsKnown, err := u.each(u.extend)
	u.Lost = u.Lost || !endIsKnown
	for _, s := range state.Segments {
		u.Lost = u.Lost || s.BaseIndex > max(u.Last, covered)+1 // its predecessor has lost its end
	}
	if u.Last < covered {
		// A last file that lacks entries of the database was deleted or emptied, and may have had more.
		hadCovered := len(state.Segments) > 0 && state.Segments[len(state.Segments)-1].BaseIndex <= covered
		u.First, u.Last, u.Lost = 0, 0, u.Lost || hadCovered
	}
	return u, err
}

func (u *Usable) extend(entry *raft.Log) error {
	switch {
	case u.First > 0 && entry.Index == u.Last+1:
		u.Last++
	case entry.Index <= u.covered+1: // the database has what the gap had
		u.First, u.Last = entry.Index, entry.Index
	default: // a state that leaves out writes has never existed
		u.Lost = true
	}
	return nil
}

// each calls fn with the whole entries of the segments that reach the end of the database.
func (u *Usable) each(fn func(*raft.Log) error) (endIsKnown bool, _ error) {
	for _, s := range u.state.Segments {
		last := uint64(math.MaxUint64)
		if !s.SealTime.IsZero() {
			last = s.MaxIndex // the file keeps the entries that a later leader has cut off
		}
		if last < u.covered {
			continue
		}
		content, err := u.read(s)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, fmt.Errorf("read the raft log: %w", err)
		}
		entries, isLast := walrepair.WholeEntries(content, s)
		endIsKnown = isLast || err != nil // a new segment is listed before its file is created
		for _, encoded := range entries {
			entry := &raft.Log{}
			isWhole := new(wal.BinaryCodec).Decode(encoded, entry) == nil && hasItsChecksum(entry)
			if !isWhole || entry.Index < s.MinIndex || entry.Index > last {
				continue
			}
			if err := fn(entry); err != nil {
				return false, err
			}
		}
	}
	return endIsKnown, nil
}

func (u *Usable) read(s types.SegmentInfo) (_ []byte, err error) {
	file, err := u.files.OpenReader(u.dir, segment.FileName(s))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	return io.ReadAll(io.NewSectionReader(file, 0, math.MaxInt64))
}

// Rebuild replaces the log by its usable entries, and can be interrupted anywhere. If entries are Lost, use it
// only on a copy: the member has promised to keep them.
func (u *Usable) Rebuild(logger hclog.Logger) (err error) {
	if u.state.NextSegmentID == 0 {
		return errors.Join(os.RemoveAll(u.dir), os.Mkdir(u.dir, 0o700))
	}
	list := u.files.SegmentList()
	defer func() { err = errors.Join(err, list.Close()) }()
	return rewrite(u.dir, u.files, list, logger, func(add func(*raft.Log) error) error {
		_, err := u.each(func(entry *raft.Log) error {
			if entry.Index < u.First || entry.Index > u.Last {
				return nil
			}
			return add(entry)
		})
		return err
	})
}
