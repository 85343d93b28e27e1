package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Watch is a file system that stops at the first failed write: it reports the error,
// and later writes never return. Pebble would repeat a failed write forever. Watch
// also measures how long the current writes and reads have been running.
type Watch struct {
	vfs.FS
	onFail func(error)
	failed atomic.Bool

	mu      sync.Mutex
	running map[uint64]time.Time
	last    uint64
}

// NewWatch watches files. OnFail is called once; it must not wait for a write.
func NewWatch(files vfs.FS, onFail func(error)) *Watch {
	return &Watch{FS: files, onFail: onFail, running: map[uint64]time.Time{}}
}

// Failed tells whether a write has failed.
func (w *Watch) Failed() bool { return w.failed.Load() }

// Stalled returns how long the oldest write or read under way has been running, 0 when
// there is none.
func (w *Watch) Stalled(now time.Time) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	var longest time.Duration
	for _, began := range w.running {
		longest = max(longest, now.Sub(began))
	}
	return longest
}

// write makes a write to the file at path. Every error counts: what the file
// has then is unknown.
func (w *Watch) write(path string, act func() error) error {
	w.pass()
	err := w.timed(act)
	if err != nil {
		w.fail(path, err)
	}
	return err
}

// name changes a name in a directory. Callers expect some errors, such as that
// a file does not exist; those of the disk count.
func (w *Watch) name(path string, act func() error) error {
	w.pass()
	err := w.timed(act)
	if IsFault(err) {
		w.fail(path, err)
	}
	return err
}

func (w *Watch) timed(act func() error) error {
	w.mu.Lock()
	w.last++
	id := w.last
	w.running[id] = time.Now()
	w.mu.Unlock()
	defer func() {
		w.mu.Lock()
		delete(w.running, id)
		w.mu.Unlock()
	}()
	return act()
}

// pass never returns after a failed write: the process is about to exit.
func (w *Watch) pass() {
	if w.Failed() {
		select {}
	}
}

func (w *Watch) fail(path string, err error) {
	if !w.failed.CompareAndSwap(false, true) {
		return
	}
	if named := (*fs.PathError)(nil); !errors.As(err, &named) {
		err = fmt.Errorf("write %s: %w", path, err)
	}
	w.onFail(err)
}

// Create implements vfs.FS.
func (w *Watch) Create(name string, category vfs.DiskWriteCategory) (file vfs.File, err error) {
	return w.open(name, func() (vfs.File, error) { return w.FS.Create(name, category) })
}

// Open implements vfs.FS.
func (w *Watch) Open(name string, opts ...vfs.OpenOption) (file vfs.File, err error) {
	if err := w.timed(func() error { file, err = w.FS.Open(name, opts...); return err }); err != nil {
		return nil, err
	}
	return &watchedFile{file, w, name}, nil
}

// OpenReadWrite implements vfs.FS.
func (w *Watch) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return w.open(name, func() (vfs.File, error) { return w.FS.OpenReadWrite(name, category, opts...) })
}

// ReuseForWrite implements vfs.FS.
func (w *Watch) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return w.open(newname, func() (vfs.File, error) { return w.FS.ReuseForWrite(oldname, newname, category) })
}

// OpenDir implements vfs.FS.
func (w *Watch) OpenDir(name string) (vfs.File, error) {
	return w.open(name, func() (vfs.File, error) { return w.FS.OpenDir(name) })
}

func (w *Watch) open(name string, open func() (vfs.File, error)) (vfs.File, error) {
	var file vfs.File
	err := w.name(name, func() (err error) { file, err = open(); return err })
	if err != nil {
		return nil, err
	}
	return &watchedFile{file, w, name}, nil
}

// Link implements vfs.FS.
func (w *Watch) Link(oldname, newname string) error {
	return w.name(newname, func() error { return w.FS.Link(oldname, newname) })
}

// Rename implements vfs.FS.
func (w *Watch) Rename(oldname, newname string) error {
	return w.name(newname, func() error { return w.FS.Rename(oldname, newname) })
}

// MkdirAll implements vfs.FS.
func (w *Watch) MkdirAll(dir string, perm os.FileMode) error {
	return w.name(dir, func() error { return w.FS.MkdirAll(dir, perm) })
}

// Unwrap implements vfs.FS.
func (w *Watch) Unwrap() vfs.FS { return w.FS }

type watchedFile struct {
	vfs.File
	watch *Watch
	name  string
}

func (f *watchedFile) ReadAt(p []byte, offset int64) (n int, err error) {
	err = f.watch.timed(func() error { n, err = f.File.ReadAt(p, offset); return err })
	return n, err
}

func (f *watchedFile) Write(p []byte) (n int, err error) {
	err = f.watch.write(f.name, func() error { n, err = f.File.Write(p); return err })
	return n, err
}

func (f *watchedFile) WriteAt(p []byte, offset int64) (n int, err error) {
	err = f.watch.write(f.name, func() error { n, err = f.File.WriteAt(p, offset); return err })
	return n, err
}

func (f *watchedFile) Sync() error { return f.watch.write(f.name, f.File.Sync) }

func (f *watchedFile) SyncData() error { return f.watch.write(f.name, f.File.SyncData) }

func (f *watchedFile) SyncTo(length int64) (full bool, err error) {
	err = f.watch.write(f.name, func() error { full, err = f.File.SyncTo(length); return err })
	return full, err
}
