//go:build unix

// Package fileowner keeps a run as root, as with sudo or from root's crontab, from locking a person out of their directories.
package fileowner

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// Keep returns a function that gives the owner of the directory model all files that root has created in some
// directories since. Files that were root's before stay so: a CA key may be closed to the owner on purpose.
func Keep(model string, dirs ...string) (restore func() error) {
	info, err := os.Stat(model)
	if os.Geteuid() != 0 || err != nil || stat(info).Uid == 0 {
		return func() error { return nil }
	}
	owner := stat(info)
	rootsBefore := map[string]bool{}
	for _, dir := range dirs {
		_ = eachOfRoot(dir, func(_ *os.Root, name string) error { // restore reports a directory that cannot be read
			rootsBefore[dir+"/"+name] = true
			return nil
		})
	}
	return func() (err error) {
		for _, dir := range dirs {
			err = errors.Join(err, eachOfRoot(dir, func(root *os.Root, name string) error {
				if rootsBefore[dir+"/"+name] {
					return nil
				}
				return root.Lchown(name, int(owner.Uid), int(owner.Gid))
			}))
		}
		return err
	}
}

// eachOfRoot follows no link out of the directory, and leaves out files with a second name, which may be anywhere.
func eachOfRoot(dir string, do func(root *os.Root, name string) error) error {
	if info, err := os.Lstat(dir); err != nil || !info.IsDir() {
		return nil //nolint:nilerr // the run has created nothing there
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // it was only read
	return fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		onlyHere := info.IsDir() || info.Mode().IsRegular() && stat(info).Nlink == 1
		if stat(info).Uid != 0 || !onlyHere {
			return nil
		}
		return do(root, name)
	})
}

func stat(info fs.FileInfo) *syscall.Stat_t {
	s, _ := info.Sys().(*syscall.Stat_t) // it always is one on Unix
	return s
}
