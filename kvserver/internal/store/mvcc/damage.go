package mvcc

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/cockroachdb/pebble/v2"

	"muster/kvserver/disk"
	"muster/kvserver/hint"
)

// damage reports damaged blob files, which Pebble itself only returns as an error.
type damage struct {
	dir     string
	onFatal func(error) // may be nil
}

// report stops the member, and returns the error for the reader.
func (d *damage) report(cause error) error {
	if d == nil {
		return cause
	}
	err := disk.Damaged(d.dir, cause)
	if d.onFatal != nil {
		d.onFatal(err)
	}
	return err
}

// openError returns the error for files in dir that Pebble cannot open, with what to
// do if they are damaged or have a newer format.
func openError(dir string, err error) error {
	switch {
	case pebble.IsCorruptionError(err), errors.Is(err, fs.ErrNotExist):
		// A file that is missing is one that a damaged manifest names.
		return disk.Damaged(dir, err)
	case strings.Contains(err.Error(), "object size mismatch"): // Pebble does not mark it as corruption
		return disk.Damaged(dir, err)
	case strings.Contains(err.Error(), "unknown format major version"): // Pebble has no error of its own for it
		return hint.Add(fmt.Errorf("%w: %w", ErrFormat, err), "run the version that wrote it")
	default:
		return fmt.Errorf("open the database in %s: %w", dir, err)
	}
}
