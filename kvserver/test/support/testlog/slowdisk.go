package testlog

import (
	"errors"
	"sync"

	"github.com/hashicorp/raft-wal/types"
)

// Files is the file system of a raft log.
type Files interface {
	types.VFS
	SyncDir(dir string) error
	SegmentList() List
}

// List has the segments, the term and the vote.
type List = interface {
	types.MetaStore
	SetTogether(values map[string][]byte) error
}

// SlowDisk delays the syncs of the log's files between Hold and Release.
type SlowDisk struct {
	Files
	mu   sync.Mutex
	gate chan struct{} // nil while syncs pass
	err  error
}

// Hold blocks all syncs until Release.
func (d *SlowDisk) Hold() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.gate = make(chan struct{})
}

// Release lets every sync end, with err.
func (d *SlowDisk) Release(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.err = err; d.gate != nil {
		close(d.gate)
	}
	d.gate = nil
}

func (d *SlowDisk) pass() error {
	d.mu.Lock()
	gate := d.gate
	d.mu.Unlock()
	if gate != nil {
		<-gate
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.err
}

// Create implements Files.
func (d *SlowDisk) Create(dir, name string, size uint64) (types.WritableFile, error) {
	file, err := d.Files.Create(dir, name, size)
	return &slowFile{file, d}, err
}

// OpenWriter implements Files.
func (d *SlowDisk) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := d.Files.OpenWriter(dir, name)
	return &slowFile{file, d}, err
}

type slowFile struct {
	types.WritableFile
	disk *SlowDisk
}

func (f *slowFile) Sync() error { return errors.Join(f.disk.pass(), f.WritableFile.Sync()) }
