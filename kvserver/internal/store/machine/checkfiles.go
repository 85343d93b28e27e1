package machine

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"

	"muster/kvserver/internal/store/mvcc"
)

// CheckFiles opens the current store of a directory for reading, also while another process has it open.
func CheckFiles(dir string) (exists bool, err error) {
	name, err := atomicfs.ReadMarker(vfs.Default, dir, markerName)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return false, fmt.Errorf("find the current database in %s: %w", dir, err)
	}
	current := filepath.Join(dir, cmp.Or(name, storeName(1)))
	if _, err := os.Stat(current); errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	store, err := mvcc.Open(current, mvcc.Options{ReadOnly: true, FS: unlocked{vfs.Default}, CacheBytes: 1 << 20, MemTableBytes: 1 << 20})
	if err != nil {
		return true, err
	}
	return true, store.Close()
}

// unlocked is a file system for a reader beside the owner of a store.
type unlocked struct{ vfs.FS }

func (unlocked) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }
