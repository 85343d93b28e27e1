package disk

import (
	"math/rand/v2"
	"os"
	"syscall"
	"time"
)

// simulatedSync is the mean duration of a sync of a good disk that is not mounted.
const simulatedSync = 2 * time.Millisecond

// NewUnmounted returns a disk for a simulated member, which calls the methods of this file itself.
// Names of files always survive its power losses.
func NewUnmounted(path string) (*Disk, error) {
	d := &Disk{path: path, backing: path, removed: path + ".removed"}
	d.Trouble(Trouble{})
	return d, d.mount()
}

func (d *Disk) unmounted() bool { return d.backing == d.path }

func (d *Disk) flush(file *os.File) error {
	if !d.unmounted() {
		return syscall.Fdatasync(int(file.Fd()))
	}
	awaitSimulatedSync()
	return nil
}

func awaitSimulatedSync() { <-time.After(simulatedSync/2 + rand.N(simulatedSync)) }

// AwaitRead takes as long as a read.
func (d *Disk) AwaitRead() {
	trouble := d.trouble.Load()
	trouble.delay(trouble.ReadDelay)
}

// AwaitSync takes as long as a sync and fails like one, but saves nothing.
func (d *Disk) AwaitSync() error {
	trouble := d.trouble.Load()
	trouble.delay(trouble.SyncDelay)
	awaitSimulatedSync()
	switch {
	case d.dead.Load():
		return syscall.EIO
	case trouble.SyncError != 0:
		return trouble.SyncError
	}
	return nil
}

// Writer changes a file so that a power loss can undo it.
type Writer struct{ content *content }

// Writer returns one for a file that is open for reading and writing.
func (d *Disk) Writer(file *os.File) (*Writer, error) {
	content, err := d.open(file)
	return &Writer{content}, err
}

// WriteAt implements io.WriterAt.
func (w *Writer) WriteAt(data []byte, offset int64) (int, error) {
	return w.content.write(data, offset)
}

// Sync saves the earlier writes.
func (w *Writer) Sync() error { return w.content.sync() }

// Release must be called once, at the end.
func (w *Writer) Release() { w.content.release() }

// WriteBack makes all writes last, as a kernel does after some time. The disk then needs no memory to undo them.
func (d *Disk) WriteBack() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range d.contents {
		c.mu.Lock()
		c.synced += len(c.undo)
		c.undo, c.asked = nil, c.synced
		c.mu.Unlock()
		c.forget()
	}
}
