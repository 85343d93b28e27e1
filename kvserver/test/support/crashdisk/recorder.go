// Package crashdisk records what a program does with its files, and writes the
// directory that a crash at any moment of the recording can leave behind.
//
// The model is that of a journaling file system. What a file had at its last
// sync is kept. Of later writes each sector is kept or lost. Changes of names
// are kept in their order, and at least up to the last sync of a directory.
package crashdisk

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Recorder is the operating system's file system below one directory. It keeps
// every change that is made through it. It is safe for concurrent use.
type Recorder struct {
	vfs.FS
	root string

	mu      sync.Mutex
	changes []change
	inodes  map[string]*inode // by path below root
	foreign map[string][]byte // last known content of the files of Watch
}

// inode is a file or a directory whatever its names are.
type inode struct{ directory bool }

type change struct {
	kind     kind
	inode    *inode
	path, to string // below root
	offset   int64
	data     []byte
}

type kind int

const (
	wrote   kind = iota // data at offset of inode
	synced              // inode
	linked              // inode is now found at path
	removed             // path and what is below it
	renamed             // path to to
	dirSynced
)

// New records changes below root, which must be empty.
func New(root string) *Recorder {
	return &Recorder{FS: vfs.Default, root: root, inodes: map[string]*inode{}, foreign: map[string][]byte{}}
}

// Watch records a file that bbolt writes. A transaction is noticed at the next
// recorded change, or by Len; call that before the next transaction.
func (r *Recorder) Watch(path string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.foreign[r.below(path)] = nil
}

// Len is how many changes were recorded so far.
func (r *Recorder) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.observeLocked()
	return len(r.changes)
}

func (r *Recorder) below(path string) string {
	below, err := filepath.Rel(r.root, path)
	if err != nil || strings.HasPrefix(below, "..") {
		panic(path + " is not below " + r.root)
	}
	return below
}

// do makes a change and records it when it succeeds.
func (r *Recorder) do(act func() error, changes ...change) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.observeLocked()
	err := act()
	if err == nil {
		r.changes = append(r.changes, changes...)
	}
	return err
}

const pageBytes = 4096

// observeLocked records the changes of the watched files: first the pages that
// the first two pages refer to, then these. That is how bbolt commits.
func (r *Recorder) observeLocked() {
	for path, known := range r.foreign {
		now, err := os.ReadFile(filepath.Join(r.root, path))
		if err != nil || bytes.Equal(now, known) {
			continue
		}
		r.foreign[path] = now
		node := r.inodes[path]
		if node == nil {
			node = &inode{}
			r.inodes[path] = node
			r.changes = append(r.changes, change{kind: wrote, inode: node, data: now}, change{kind: synced, inode: node},
				change{kind: linked, inode: node, path: path}, change{kind: dirSynced, path: filepath.Dir(path)})
			continue
		}
		var pages, heads []change
		for at := 0; at < len(now); at += pageBytes {
			page := now[at:min(at+pageBytes, len(now))]
			if at < len(known) && bytes.Equal(page, known[at:min(at+pageBytes, len(known))]) {
				continue
			}
			written := change{kind: wrote, inode: node, offset: int64(at), data: page}
			if at < 2*pageBytes {
				heads = append(heads, written)
			} else {
				pages = append(pages, written)
			}
		}
		for _, group := range [][]change{pages, heads} {
			if len(group) > 0 {
				r.changes = append(append(r.changes, group...), change{kind: synced, inode: node})
			}
		}
	}
}

// file opens a file with open and records what is done with it. The inode is a
// new one, or that of a file which exists.
func (r *Recorder) file(path string, create bool, open func() (vfs.File, error)) (*file, error) {
	below := r.below(path)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.observeLocked()
	opened, err := open()
	if err != nil {
		return nil, err
	}
	node := r.inodes[below]
	if create || node == nil {
		node = &inode{}
		r.inodes[below] = node
		r.changes = append(r.changes, change{kind: linked, inode: node, path: below})
	}
	return &file{File: opened, recorder: r, inode: node}, nil
}

// Create implements vfs.FS.
func (r *Recorder) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return r.file(name, true, func() (vfs.File, error) { return r.FS.Create(name, category) })
}

// OpenReadWrite implements vfs.FS.
func (r *Recorder) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return r.file(name, false, func() (vfs.File, error) { return r.FS.OpenReadWrite(name, category, opts...) })
}

// Open implements vfs.FS.
func (r *Recorder) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	return r.file(name, false, func() (vfs.File, error) { return r.FS.Open(name, opts...) })
}

// ReuseForWrite implements vfs.FS.
func (r *Recorder) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := r.Remove(oldname); err != nil {
		return nil, err
	}
	return r.Create(newname, category)
}

// OpenDir implements vfs.FS.
func (r *Recorder) OpenDir(name string) (vfs.File, error) {
	opened, err := r.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return &directory{opened, r, r.below(name)}, nil
}

// Link implements vfs.FS.
func (r *Recorder) Link(oldname, newname string) error {
	from, to := r.below(oldname), r.below(newname)
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.FS.Link(oldname, newname); err != nil {
		return err
	}
	r.inodes[to] = r.inodes[from]
	r.changes = append(r.changes, change{kind: linked, inode: r.inodes[from], path: to})
	return nil
}

// Remove implements vfs.FS.
func (r *Recorder) Remove(name string) error {
	return r.remove(name, r.FS.Remove)
}

// RemoveAll implements vfs.FS.
func (r *Recorder) RemoveAll(name string) error {
	return r.remove(name, r.FS.RemoveAll)
}

func (r *Recorder) remove(name string, remover func(string) error) error {
	below := r.below(name)
	return r.do(func() error {
		err := remover(name)
		if err == nil {
			for path := range r.inodes {
				if within(path, below) {
					delete(r.inodes, path)
				}
			}
		}
		return err
	}, change{kind: removed, path: below})
}

// Rename implements vfs.FS.
func (r *Recorder) Rename(oldname, newname string) error {
	from, to := r.below(oldname), r.below(newname)
	return r.do(func() error {
		err := r.FS.Rename(oldname, newname)
		if err == nil {
			r.inodes = renameIn(r.inodes, from, to)
		}
		return err
	}, change{kind: renamed, path: from, to: to})
}

// MkdirAll implements vfs.FS.
func (r *Recorder) MkdirAll(dir string, perm os.FileMode) error {
	var missing []change
	for at := dir; at != r.root; at = filepath.Dir(at) {
		if _, err := os.Stat(at); err == nil {
			break
		}
		missing = append([]change{{kind: linked, inode: &inode{directory: true}, path: r.below(at)}}, missing...)
	}
	return r.do(func() error {
		err := r.FS.MkdirAll(dir, perm)
		if err == nil {
			for _, made := range missing {
				r.inodes[made.path] = made.inode
			}
		}
		return err
	}, missing...)
}

func within(path, directory string) bool {
	return path == directory || strings.HasPrefix(path, directory+string(filepath.Separator))
}

func renameIn(inodes map[string]*inode, from, to string) map[string]*inode {
	after := map[string]*inode{}
	for path, node := range inodes {
		if within(path, from) {
			after[to+path[len(from):]] = node
		} else if !within(path, to) {
			after[path] = node
		}
	}
	return after
}

type file struct {
	vfs.File
	recorder *Recorder
	inode    *inode
	position int64
}

func (f *file) Write(p []byte) (n int, err error) {
	data := bytes.Clone(p)
	err = f.recorder.do(func() error { n, err = f.File.Write(p); return err },
		change{kind: wrote, inode: f.inode, offset: f.position, data: data})
	f.position += int64(n)
	return n, err
}

func (f *file) WriteAt(p []byte, offset int64) (n int, err error) {
	data := bytes.Clone(p)
	err = f.recorder.do(func() error { n, err = f.File.WriteAt(p, offset); return err },
		change{kind: wrote, inode: f.inode, offset: offset, data: data})
	return n, err
}

func (f *file) Sync() error {
	return f.recorder.do(f.File.Sync, change{kind: synced, inode: f.inode})
}

func (f *file) SyncData() error { return f.Sync() }

// SyncTo promises nothing; see vfs.File.
func (f *file) SyncTo(int64) (bool, error) { return false, nil }

type directory struct {
	vfs.File
	recorder *Recorder
	path     string
}

func (d *directory) Sync() error {
	return d.recorder.do(d.File.Sync, change{kind: dirSynced, path: d.path})
}
