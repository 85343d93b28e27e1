package simulation

import (
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/test/chaos/disk"
)

// files is the view of a process on its disk. The files are real, so code that reads them with package os finds them.
type files struct {
	vfs.FS
	process *process
	disk    *disk.Disk
}

func (f files) open(name string, flags int) (vfs.File, error) {
	f.process.proceed()
	opened, err := os.OpenFile(name, flags, 0o600)
	if err != nil {
		return nil, err
	}
	result := &file{files: f, os: opened}
	if flags != os.O_RDONLY {
		if result.writer, err = f.disk.Writer(opened); err != nil {
			return nil, errors.Join(err, opened.Close())
		}
	}
	return result, nil
}

func (f files) sync() error {
	defer f.process.proceed()
	return f.disk.AwaitSync()
}

func (f files) Create(name string, _ vfs.DiskWriteCategory) (vfs.File, error) {
	if err := f.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return f.open(name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
}

func (f files) Open(name string, _ ...vfs.OpenOption) (vfs.File, error) {
	return f.open(name, os.O_RDONLY)
}

func (f files) OpenDir(name string) (vfs.File, error) { return f.open(name, os.O_RDONLY) }

func (f files) OpenReadWrite(name string, _ vfs.DiskWriteCategory, _ ...vfs.OpenOption) (vfs.File, error) {
	return f.open(name, os.O_RDWR|os.O_CREATE)
}

func (f files) Link(from, to string) error {
	f.process.proceed()
	return f.FS.Link(from, to)
}

func (f files) Rename(from, to string) error {
	f.process.proceed()
	return f.FS.Rename(from, to)
}

func (f files) Remove(name string) error {
	f.process.proceed()
	return f.FS.Remove(name)
}

func (f files) RemoveAll(name string) error {
	f.process.proceed()
	return f.FS.RemoveAll(name)
}

func (f files) MkdirAll(name string, mode os.FileMode) error {
	f.process.proceed()
	return f.FS.MkdirAll(name, mode)
}

// Lock takes none, because a killed member would keep it.
func (f files) Lock(name string) (io.Closer, error) { return f.open(name, os.O_RDWR|os.O_CREATE) }

type file struct {
	files
	os     *os.File
	writer *disk.Writer // nil if the file is only read
	offset int64
}

func (f *file) ReadAt(to []byte, offset int64) (int, error) {
	f.disk.AwaitRead()
	f.process.proceed()
	return f.os.ReadAt(to, offset)
}

func (f *file) WriteAt(data []byte, offset int64) (int, error) {
	f.process.proceed()
	n, err := f.writer.WriteAt(data, offset)
	return max(0, n), err
}

func (f *file) Read(to []byte) (int, error) {
	f.disk.AwaitRead()
	f.process.proceed()
	return f.os.Read(to)
}

func (f *file) Write(data []byte) (int, error) {
	n, err := f.WriteAt(data, f.offset)
	f.offset += int64(n)
	return n, err
}

func (f *file) Sync() error {
	if f.writer == nil {
		return f.sync()
	}
	f.process.proceed()
	defer f.process.proceed()
	return f.writer.Sync()
}

func (f *file) Close() error {
	err := f.os.Close()
	if err == nil && f.writer != nil {
		f.writer.Release()
	}
	return err
}

func (f *file) Stat() (vfs.FileInfo, error) {
	info, err := f.os.Stat()
	return fileInfo{info}, err
}

func (f *file) SyncData() error              { return f.Sync() }
func (*file) SyncTo(int64) (bool, error)     { return false, nil }
func (*file) Preallocate(int64, int64) error { return nil }
func (*file) Prefetch(int64, int64) error    { return nil }
func (*file) Fd() uintptr                    { return vfs.InvalidFd }

type fileInfo struct{ os.FileInfo }

func (fileInfo) DeviceID() vfs.DeviceID { return vfs.DeviceID{} }
