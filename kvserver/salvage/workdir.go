package salvage

import (
	"os"
	"path/filepath"
	"syscall"
)

// workSuffix is behind the name of the data directory in that of the directory for copies.
const workSuffix = ".salvage"

// workDir returns the directory for copies. It is beside the data directory, unless that is a
// mount point whose disk has more free space.
func (o Options) workDir() string {
	parent := filepath.Dir(o.Dir)
	var own, outer syscall.Stat_t
	isMountPoint := syscall.Stat(o.Dir, &own) == nil && syscall.Stat(parent, &outer) == nil && own.Dev != outer.Dev
	if isMountPoint && freeBytes(o.Dir) > freeBytes(parent) {
		return filepath.Join(o.Dir, filepath.Base(o.Dir)+workSuffix)
	}
	return o.Dir + workSuffix
}

// freeBytes returns 0 for a directory that cannot be written to.
func freeBytes(dir string) uint64 {
	const writable = 2 // W_OK
	var disk syscall.Statfs_t
	if syscall.Access(dir, writable) != nil || syscall.Statfs(dir, &disk) != nil {
		return 0
	}
	return disk.Bavail * uint64(disk.Bsize)
}

// lock waits for other runs on the same data, which use the same directory for copies.
func (o Options) lock() (unlock func()) {
	dir, err := os.Open(o.Dir)
	if err != nil {
		return func() {} // reading the data reports it
	}
	_ = syscall.Flock(int(dir.Fd()), syscall.LOCK_EX) // a file system without locks must not prevent a rescue
	return func() { dir.Close() }
}
