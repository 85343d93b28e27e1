package etcdsnap

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"muster/kvserver/hint"
	"muster/kvserver/machine"
)

// keptFree is how much disk space an export leaves free: the member needs it to continue.
const keptFree = 128 << 20

// Exporter makes snapshots that outlive their image, one at a time. See also Stream.
type Exporter struct {
	dir  string
	busy chan struct{}
	free func(dir string) (uint64, error) // bytes a member may still write
}

// NewExporter returns an exporter that makes its files in dir. They have no
// name there: whatever happens to the process, nothing is left behind.
func NewExporter(dir string) *Exporter {
	return &Exporter{dir: dir, busy: make(chan struct{}, 1), free: freeBytes}
}

func freeBytes(dir string) (uint64, error) {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return 0, fmt.Errorf("read the free disk space of %s: %w", dir, err)
	}
	return stat.Bavail * uint64(stat.Bsize), nil
}

// Export writes the image into a database, which takes as much disk as the
// history has bytes; memory is bounded. It waits for another export to end.
// Errors are ErrNoRoom, the context's and failures of disk or store. The
// image is not needed any more afterwards.
func (e *Exporter) Export(ctx context.Context, image *machine.Image) (_ *Database, err error) {
	if err := e.take(ctx); err != nil {
		return nil, fmt.Errorf("create a snapshot: %w", err)
	}
	d := &Database{release: func() { <-e.busy }}
	defer func() {
		if err != nil {
			err = errors.Join(err, d.Close())
		}
	}()
	stream, err := NewStream(ctx, image)
	if err != nil {
		return nil, err
	}
	d.size = stream.Size()
	free, err := e.free(e.dir)
	if err != nil {
		return nil, err
	}
	if need := uint64(d.size) + keptFree; free < need {
		return nil, hint.Add(fmt.Errorf("%w: %d MiB are free in %s, %d MiB are needed", ErrNoRoom, free>>20, e.dir, need>>20), "free disk space, or save the snapshot from another member")
	}
	if d.file, err = os.CreateTemp(e.dir, "etcd-snapshot-*"); err != nil {
		return nil, err
	}
	if err := os.Remove(d.file.Name()); err != nil {
		return nil, err
	}
	return d, stream.Write(d.file)
}

func (e *Exporter) take(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case e.busy <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Database is a finished snapshot without its checksum.
type Database struct {
	file    *os.File
	size    int64
	release func()
}

// Size is how many bytes WriteTo writes.
func (d *Database) Size() int64 { return d.size }

// WriteTo writes the database.
func (d *Database) WriteTo(w io.Writer) (int64, error) {
	return io.Copy(w, io.NewSectionReader(d.file, 0, d.size))
}

// WriteSnapshot writes the database and its checksum, as "etcdctl snapshot save" does.
func (d *Database) WriteSnapshot(w io.Writer) error {
	return withChecksum(w, func(w io.Writer) error {
		_, err := d.WriteTo(w)
		return err
	})
}

// Close releases the database and its space on disk.
func (d *Database) Close() error {
	defer d.release()
	if d.file == nil {
		return nil
	}
	return d.file.Close()
}
