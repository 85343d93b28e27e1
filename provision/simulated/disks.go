package simulated

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"syscall"
)

// A simulated disk needs no privileges. It is a directory of the host, which takes the place of
// its mount point while it is mounted. The directory that it hides is kept in its place.
const (
	diskContent = "content"
	diskHidden  = "hidden"
)

// disk returns the directory of the disk that belongs at a path on this machine.
func (t *tree) disk(realPath string) string {
	return filepath.Join(filepath.Dir(t.root), "disks", url.PathEscape(t.virtual(realPath)))
}

// Mount mounts a disk at a directory, which is created if necessary. It is the disk that was
// mounted there before, or a new one with lost+found. It stays mounted across reboots.
func (h *Host) Mount(dir string) error {
	point := h.Path(dir)
	if h.files.isMountPoint(point) {
		return fmt.Errorf("mount %s: %w", dir, syscall.EBUSY)
	}
	disk := h.files.disk(point)
	content := filepath.Join(disk, diskContent)
	if _, err := os.Stat(content); errors.Is(err, fs.ErrNotExist) {
		if err := os.MkdirAll(filepath.Join(content, "lost+found"), 0o700); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(point, 0o755); err != nil {
		return err
	}
	return exchange(point, content, filepath.Join(disk, diskHidden))
}

// Unmount undoes Mount. Stop the member first: it would keep its open files.
func (h *Host) Unmount(dir string) error {
	point := h.Path(dir)
	disk := h.files.disk(point)
	if _, err := os.Stat(filepath.Join(disk, diskHidden)); err != nil {
		return fmt.Errorf("unmount %s: it is not mounted: %w", dir, err)
	}
	return exchange(point, filepath.Join(disk, diskHidden), filepath.Join(disk, diskContent))
}

// exchange moves the directory at point to out, and in to point.
func exchange(point, in, out string) error {
	if err := os.Rename(point, out); err != nil {
		return err
	}
	// A unit that starts now creates its StateDirectory again. Unlike os.Rename, the system call
	// replaces an empty directory.
	return syscall.Rename(in, point)
}

// isMountPoint reports whether a simulated or a real disk is mounted at a path on this machine.
func (t *tree) isMountPoint(realPath string) bool {
	if _, err := os.Stat(filepath.Join(t.disk(realPath), diskHidden)); err == nil {
		return true
	}
	var own, parent syscall.Stat_t
	if syscall.Lstat(realPath, &own) != nil || syscall.Lstat(filepath.Dir(realPath), &parent) != nil {
		return false
	}
	return own.Mode&syscall.S_IFMT == syscall.S_IFDIR && own.Dev != parent.Dev
}

// mountOf returns the mount point, on the host, of the disk with a path on this machine.
func (t *tree) mountOf(realPath string) string {
	for len(realPath) > len(t.root) && !t.isMountPoint(realPath) {
		realPath = filepath.Dir(realPath)
	}
	return t.virtual(realPath)
}

// removeMountPoint is rm -r for a mount point: it removes the content, and fails.
func (t *tree) removeMountPoint(realPath string) error {
	entries, err := os.ReadDir(realPath)
	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(realPath, e.Name())))
	}
	if err != nil {
		return err
	}
	return &fs.PathError{Op: "remove", Path: realPath, Err: syscall.EBUSY}
}
