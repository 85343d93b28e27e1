package raftlog

import (
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

// A deleted segment gives up releaseStep bytes at a time, with releasePause in between.
const (
	releaseStep  = 1 << 20
	releasePause = 10 * time.Millisecond
)

// releasingFiles are the files of the operating system, with segments that are freed in the background.
// Freeing a segment at once can occupy the disk for 50 ms, during which raft-wal holds its write lock,
// and all members do it at the same position in the log.
type releasingFiles struct {
	Files
	mu      sync.Mutex // orders the start of a release and close
	closed  chan struct{}
	running sync.WaitGroup
}

func newReleasingFiles() *releasingFiles {
	return &releasingFiles{Files: OSFiles(), closed: make(chan struct{})}
}

// Delete implements types.VFS. The name is gone when it returns.
func (f *releasingFiles) Delete(dir, name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	select {
	case <-f.closed:
	default:
		if file, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY, 0); err == nil {
			defer f.running.Go(func() { f.release(file) })
		}
	}
	return f.Files.Delete(dir, name)
}

// close frees the rest of the deleted segments at once.
func (f *releasingFiles) close() {
	f.mu.Lock()
	close(f.closed)
	f.mu.Unlock()
	f.running.Wait()
}

// release shortens a file step by step, and closes it. A file that still has a name stays whole: it may
// be a hard link in a copy of the data directory.
func (f *releasingFiles) release(file *os.File) {
	defer file.Close() //nolint:errcheck // it frees the rest
	info, err := file.Stat()
	if err != nil {
		return
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok || stat.Nlink > 0 {
		return
	}
	for size := info.Size() - releaseStep; size > 0 && file.Truncate(size) == nil; size -= releaseStep {
		select {
		case <-time.After(releasePause):
		case <-f.closed:
			return
		}
	}
}
