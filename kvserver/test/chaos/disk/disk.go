// Package disk is a directory on a real disk that can lose its power, fill up,
// fail and slow down. It is a FUSE file system over another directory, so it
// holds for everything a process writes, whatever library writes it.
//
// Everything goes to the directory below at once. What would undo it is kept
// until the process has synced it, and is done when the power fails. As on ext4
// and XFS, names are journalled: an fsync makes all earlier changes of them last.
package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// Trouble is what a disk does wrong. The zero value is a good disk.
type Trouble struct {
	// Full has nothing grow any more.
	Full bool
	// SyncError and WriteError are returned by every sync and write, unless 0.
	SyncError, WriteError syscall.Errno
	// SyncDelay and ReadDelay are how much longer a sync and a read take, unless the trouble ends before.
	SyncDelay, ReadDelay time.Duration

	over chan struct{}
}

func (t *Trouble) delay(d time.Duration) {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-t.over:
		}
	}
}

// Disk is one such directory. It is safe for concurrent use.
type Disk struct {
	path    string // where it is mounted
	backing string // what it shows
	removed string // what was removed and may have to come back
	server  *fuse.Server
	top     *fs.Inode
	trouble atomic.Pointer[Trouble]
	dead    atomic.Bool // the power is cut

	// unlinking is held while a name is removed. The library finds a file by any one of its hard links, and
	// would otherwise use the removed one.
	unlinking sync.RWMutex

	mu       sync.Mutex
	refused  time.Time           // when it last stopped refusing what was asked of it
	contents map[uint64]*content // of files that are open for writing or not synced, by inode
	names    []change
	settled  int // changes of names that were made to last since the mount
	taken    int // names of removed files
}

// change is one change of names that a power loss would undo.
type change struct {
	undo   func() error
	settle func() error // may be nil
}

// New mounts a disk at path, which is created. What it holds is kept beside it.
func New(path string) (*Disk, error) {
	d := &Disk{path: path, backing: path + ".disk", removed: path + ".removed"}
	d.Trouble(Trouble{})
	for _, dir := range []string{d.path, d.backing, d.removed} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, err
		}
	}
	return d, d.mount()
}

// Probe returns why there can be no such disk in dir, nil if there can.
func Probe(dir string) error {
	d, err := New(filepath.Join(dir, "probe"))
	if err != nil {
		return err
	}
	return d.Remove()
}

func (d *Disk) mount() error {
	d.contents, d.names, d.settled = map[uint64]*content{}, nil, 0
	d.dead.Store(false)
	if d.unmounted() {
		return nil
	}
	root := &fs.LoopbackRoot{Path: d.backing}
	top := &node{LoopbackNode: fs.LoopbackNode{RootData: root}, disk: d}
	root.RootNode = top
	cached := time.Hour // nothing changes behind the mount
	server, err := fs.Mount(d.path, top, &fs.Options{
		AttrTimeout: &cached, EntryTimeout: &cached,
		// A pipe for splicing holds less than the longest read, and the library logs each of these.
		MountOptions: fuse.MountOptions{DirectMount: os.Getuid() == 0, DisableXAttrs: true, DisableSplice: true, MaxWrite: 1 << 20, FsName: "chaos", Name: "chaos"},
	})
	if err != nil {
		return fmt.Errorf("mount a disk of FUSE at %s: %w", d.path, err)
	}
	d.server, d.top = server, top.EmbeddedInode()
	return nil
}

// unmountTimeout is how long the kernel may take to close the files of a process
// that has ended.
const unmountTimeout = 5 * time.Second

func (d *Disk) unmount() error {
	if d.unmounted() {
		return nil
	}
	deadline := time.Now().Add(unmountTimeout)
	for {
		err := d.server.Unmount()
		if err == nil {
			d.server.Wait()
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("unmount %s: %w", d.path, err)
		}
		<-time.After(5 * time.Millisecond)
	}
}

// Trouble makes the disk a bad one, or a good one again.
func (d *Disk) Trouble(t Trouble) {
	if t.over = make(chan struct{}); t.ReadDelay > 0 && !d.unmounted() {
		dropCache(d.top)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.trouble.Swap(&t)
	if before == nil {
		return
	}
	if close(before.over); before.refuses() {
		d.refused = time.Now()
	}
}

// dropCache makes the kernel read the files below a directory again.
func dropCache(dir *fs.Inode) {
	for _, child := range dir.Children() {
		_ = child.NotifyContent(0, 0) // the kernel may have forgotten the file
		dropCache(child)
	}
}

func (t *Trouble) refuses() bool { return t.Full || t.SyncError != 0 || t.WriteError != 0 }

// RefusedSince tells whether something may have failed on the disk since then.
func (d *Disk) RefusedSince(then time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.dead.Load() || d.trouble.Load().refuses() || d.refused.After(then)
}

// CutPower has nothing reach the disk from now on: whatever is asked of it fails.
// That lasts until LosePower.
func (d *Disk) CutPower() { d.dead.Store(true) }

// LosePower undoes what was not synced. Of each file some unsynced writes, the
// first ones, may have reached the disk by themselves: lucky is given their
// number and returns how many. No process may use the disk.
func (d *Disk) LosePower(lucky func(writes int) int) error {
	if err := d.unmount(); err != nil {
		return err
	}
	var errs []error
	for _, c := range d.contents {
		errs = append(errs, c.revert(lucky))
	}
	for i := len(d.names) - 1; i >= 0; i-- {
		errs = append(errs, d.names[i].undo())
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("undo what was not synced on %s: %w", d.path, err)
	}
	return d.mount()
}

// Wipe puts an empty disk in the place of this one.
func (d *Disk) Wipe() error {
	empty := d.path + ".empty"
	if err := os.Mkdir(empty, 0o700); err != nil {
		return err
	}
	return d.Replace(empty)
}

// Backing is the directory that has the files. It may only be read.
func (d *Disk) Backing() string { return d.backing }

// Replace makes a directory the content of the disk. The directory is moved.
func (d *Disk) Replace(dir string) error {
	if err := d.unmount(); err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(d.backing), os.Rename(dir, d.backing), os.RemoveAll(d.removed), os.Mkdir(d.removed, 0o700)); err != nil {
		return err
	}
	return d.mount()
}

// Close unmounts the disk and leaves what it holds in its place.
func (d *Disk) Close() error {
	if err := d.unmount(); err != nil {
		return err
	}
	for _, c := range d.contents {
		_ = c.file.Close()
	}
	if d.unmounted() {
		return os.RemoveAll(d.removed)
	}
	return errors.Join(os.RemoveAll(d.removed), os.Remove(d.path), os.Rename(d.backing, d.path))
}

// Remove unmounts the disk and removes what it holds.
func (d *Disk) Remove() error { return errors.Join(d.Close(), os.RemoveAll(d.path)) }

// changed records a change of names.
func (d *Disk) changed(c change) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.names = append(d.names, c)
}

// journalled returns how many changes of names there were since the mount.
func (d *Disk) journalled() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.settled + len(d.names)
}

// settle makes the first changes of names last.
func (d *Disk) settle(changes int) error {
	d.mu.Lock()
	count := max(0, changes-d.settled)
	lasting := d.names[:count:count]
	d.names = d.names[count:]
	d.settled += count
	d.mu.Unlock()
	var errs []error
	for _, c := range lasting {
		if c.settle != nil {
			errs = append(errs, c.settle())
		}
	}
	return errors.Join(errs...)
}

// aside is a new name for something that is removed.
func (d *Disk) aside() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.taken++
	return filepath.Join(d.removed, fmt.Sprint(d.taken))
}
