package raftlog

import (
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// A deleted segment gives up releaseStep bytes at a time, with releasePause in between.
const (
	releaseStep  = 1 << 20
	releasePause = 10 * time.Millisecond
)

// Delete implements types.VFS. The name is gone when it returns, and the blocks are freed in the
// background. Freeing a segment at once can occupy the disk for 50 ms, during which raft-wal holds its
// write lock, and all members do it at the same position in the log.
func (f diskFiles) Delete(dir, name string) error {
	file, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY, 0) //nolint:gosec // a segment
	if err == nil {
		defer func() { go release(file) }()
	}
	return f.FS.Delete(dir, name)
}

// release shortens a file step by step, and closes it. A file that still has a name stays whole: it may
// be a hard link in a copy of the data directory.
func release(file *os.File) {
	defer file.Close() //nolint:errcheck // it frees the rest
	info, err := file.Stat()
	if err != nil {
		return
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok || stat.Nlink > 0 {
		return
	}
	for size := info.Size() - releaseStep; size > 0 && file.Truncate(size) == nil; size -= releaseStep {
		<-time.After(releasePause)
	}
}
