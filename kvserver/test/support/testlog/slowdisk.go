package testlog

import (
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft-wal/types"
)

// Files is the file system of a raft log.
type Files interface {
	types.VFS
	SyncDir(dir string) error
	SegmentList() types.MetaStore
}

// List has the segments, the term and the vote.
type List = interface {
	types.MetaStore
	SetTogether(values map[string][]byte) error
}

// SlowDisk delays the syncs of the log's files between Hold and Release.
type SlowDisk struct {
	Files
	mu    sync.Mutex
	gate  chan struct{} // nil while syncs pass
	err   error
	delay time.Duration
}

// Delay lets each sync take longer, until Release.
func (d *SlowDisk) Delay(delay time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.delay = delay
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
	d.gate, d.delay = nil, 0
}

func (d *SlowDisk) pass() error {
	d.mu.Lock()
	gate, delay := d.gate, d.delay
	d.mu.Unlock()
	<-time.After(delay)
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

// SegmentList implements Files.
func (d *SlowDisk) SegmentList() types.MetaStore { return slowList{d.Files.SegmentList().(List), d} }

type slowList struct {
	List
	disk *SlowDisk
}

// SetTogether waits for the two syncs of bbolt.
func (l slowList) SetTogether(values map[string][]byte) error {
	return errors.Join(l.disk.pass(), l.disk.pass(), l.List.SetTogether(values))
}

type slowFile struct {
	types.WritableFile
	disk *SlowDisk
}

func (f *slowFile) Sync() error { return errors.Join(f.disk.pass(), f.WritableFile.Sync()) }
