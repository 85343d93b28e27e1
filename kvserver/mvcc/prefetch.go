package mvcc

import (
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// A blob file is prefetched when 1/prefetchShare of it was read within prefetchWindow.
	prefetchShare, prefetchWindow = 8, time.Second
	// prefetchLargest leaves out the files of merges. They are in the order of the keys, and Pebble reads
	// ahead in them.
	prefetchLargest = 32 << 20
	// prefetchStep is the most that Linux reads for one call, with the default settings of a disk.
	prefetchStep = 128 << 10
)

// prefetching has the kernel read a whole blob file when much of it is needed. The file of a flush has
// the values of consecutive revisions, but in the order of their keys. A scan of the history would
// otherwise wait for the disk once for each value.
type prefetching struct {
	vfs.FS
	now func() time.Time
}

// Open implements vfs.FS.
func (fs prefetching) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := fs.FS.Open(name, opts...)
	if err != nil || !strings.HasSuffix(name, ".blob") {
		return file, err
	}
	if info, err := file.Stat(); err == nil && info.Size() <= prefetchLargest {
		return &blobFile{File: file, size: info.Size(), now: fs.now}, nil
	}
	return file, nil
}

// Unwrap implements vfs.FS.
func (fs prefetching) Unwrap() vfs.FS { return fs.FS }

type blobFile struct {
	vfs.File
	size int64
	now  func() time.Time

	mu    sync.Mutex
	since time.Time // the start of the window
	read  int64     // bytes
}

// ReadAt implements vfs.File.
func (f *blobFile) ReadAt(p []byte, offset int64) (int, error) {
	if f.reachesShare(int64(len(p))) {
		for at := int64(0); at < f.size; at += prefetchStep {
			_ = f.Prefetch(at, prefetchStep) // only advice
		}
	}
	return f.File.ReadAt(p, offset)
}

// reachesShare counts a read. It returns true at most once in a window.
func (f *blobFile) reachesShare(bytes int64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now := f.now(); now.Sub(f.since) > prefetchWindow {
		f.since, f.read = now, 0
	}
	before, share := f.read, f.size/prefetchShare
	f.read += bytes
	return before < share && f.read >= share
}
