package raftlog

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"

	"github.com/hashicorp/raft-wal/types"
)

// Create implements types.VFS.
func (f diskFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	file, err := f.FS.Create(dir, name, size)
	if err != nil {
		return nil, err
	}
	return &segmentFile{WritableFile: file, path: filepath.Join(dir, name)}, nil
}

// OpenWriter implements types.VFS.
func (f diskFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := f.FS.OpenWriter(dir, name)
	if err != nil {
		return nil, err
	}
	return &segmentFile{WritableFile: file, path: filepath.Join(dir, name)}, nil
}

// segmentFile syncs with fdatasync, which stores all that is needed to read the data. fsync would commit the
// journal of the file system for each new time of modification.
type segmentFile struct {
	types.WritableFile
	path   string
	synced atomic.Bool
}

// Sync leaves the first sync to raft-wal, which then also syncs the directory of a new file.
func (f *segmentFile) Sync() error {
	file, ok := f.WritableFile.(syscall.Conn)
	if !ok || !f.synced.Load() {
		err := f.WritableFile.Sync()
		f.synced.Store(err == nil)
		return err
	}
	if err := syncData(file); err != nil {
		return &os.PathError{Op: "sync", Path: f.path, Err: err}
	}
	return nil
}

func syncData(file syscall.Conn) error {
	raw, err := file.SyscallConn()
	if err != nil {
		return err
	}
	var result error = syscall.EINTR
	for errors.Is(result, syscall.EINTR) {
		if err := raw.Control(func(fd uintptr) { result = syscall.Fdatasync(int(fd)) }); err != nil {
			return err
		}
	}
	return result
}
