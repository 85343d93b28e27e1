package disk

import (
	"errors"
	"io/fs"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// largestReserve is enough for the next file of the raft log, and as much
	// for the store.
	largestReserve = 128 << 20
	// reserveShare is the part of a small file system that is reserved at most.
	reserveShare = 64
)

// Reserve is a file that takes up space which a member needs when others have
// filled the disk: to say so, and to delete.
type Reserve struct {
	Files vfs.FS
	Path  string
}

func (r Reserve) String() string { return describe(r.Files, r.Files.PathDir(r.Path)) }

// Short tells whether the disk is almost full. It gives up the reserve then.
func (r Reserve) Short() (bool, error) {
	free, size, err := r.space()
	if err != nil {
		return false, err
	}
	kept, err := r.kept()
	switch {
	case err != nil:
		return false, err
	case !kept:
		return free < 2*size, nil
	case free >= size:
		return false, nil
	}
	return true, r.Files.Remove(r.Path)
}

// Tight tells whether the disk is less than the size of the reserve away from being Short. A member
// that was short of space waits for that margin, so that the alarm does not flap.
func (r Reserve) Tight() (bool, error) {
	free, size, err := r.space()
	if err != nil {
		return false, err
	}
	kept, err := r.kept()
	if kept {
		free += size
	}
	return err == nil && free < 3*size, err
}

// Keep creates the reserve if it does not exist. Call it only while Short is false.
func (r Reserve) Keep() error {
	if kept, err := r.kept(); kept || err != nil {
		return err
	}
	_, size, err := r.space()
	if err != nil {
		return err
	}
	file, err := r.Files.Create(r.Path, category)
	if err != nil {
		return err
	}
	err = file.Preallocate(0, int64(size))
	if errors.Is(err, syscall.EOPNOTSUPP) {
		err = nil // then the file only marks that the disk was not short of space
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return errors.Join(err, r.Files.Remove(r.Path)) // it would count as reserved space
	}
	return nil
}

func (r Reserve) kept() (bool, error) {
	_, err := r.Files.Stat(r.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func (r Reserve) space() (free, size uint64, err error) {
	usage, err := r.Files.GetDiskUsage(r.Files.PathDir(r.Path))
	return usage.AvailBytes, min(largestReserve, usage.TotalBytes/reserveShare), err
}
