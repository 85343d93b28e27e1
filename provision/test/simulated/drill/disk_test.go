//go:build linux

package drill

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"muster/kvserver/test/support/tier"
)

// disk is a file system in memory that is mounted at a data directory.
type disk struct {
	dir, mountPoint string
	mounted, full   bool
}

const diskSize = 1 << 30

func newDisk(e *episode, dir, mountPoint string) *disk {
	d := &disk{dir: dir, mountPoint: mountPoint}
	e.must(errors.Join(os.MkdirAll(dir, 0o700), os.MkdirAll(mountPoint, 0o755)))
	if os.Getenv(namespaceVariable) == "" {
		e.cannotMount("the system allows no mount namespace")
	}
	err := unix.Mount("disk", dir, "tmpfs", 0, fmt.Sprint("size=", diskSize))
	if errors.Is(err, fs.ErrPermission) {
		e.cannotMount(err.Error())
	}
	e.must(err)
	e.must(os.Mkdir(d.content(), 0o700))
	e.must(os.Mkdir(filepath.Join(d.content(), "lost+found"), 0o700))
	e.must(d.mount())
	return d
}

// cannotMount skips the episode only in a plain go test. CI and make drill promise all their episodes.
func (e *episode) cannotMount(why string) {
	if *episodesFlag > 0 || *seedsFlag != "" {
		e.fail(brokenDrill, "it mounts disks: %s; run it as root", why)
	}
	tier.Missing(e.t, "this episode mounts disks: %s", why)
}

// content is where the files of the disk are, also while it is not mounted.
func (d *disk) content() string { return filepath.Join(d.dir, "content") }

func (d *disk) mount() error {
	d.mounted = true
	return unix.Mount(d.content(), d.mountPoint, "", unix.MS_BIND, "")
}

func (d *disk) unmount() error {
	if !d.mounted {
		return nil
	}
	d.mounted = false
	return unix.Unmount(d.mountPoint, unix.MNT_DETACH)
}

func (d *disk) discard() {
	d.unmount()
	unix.Unmount(d.dir, unix.MNT_DETACH)
}

// fill takes the free space away, and reports whether there was any.
func (d *disk) fill() (bool, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(d.dir, &s); err != nil {
		return false, err
	}
	d.full = true
	return s.Bfree > 0, d.resize(max(1, s.Blocks-s.Bfree) * uint64(s.Bsize))
}

func (d *disk) free() error {
	d.full = false
	return d.resize(diskSize)
}

func (d *disk) resize(bytes uint64) error {
	return unix.Mount("disk", d.dir, "tmpfs", unix.MS_REMOUNT, fmt.Sprint("size=", bytes))
}

// copyTree copies a file, or the content of a directory.
func copyTree(from, to string) error {
	return filepath.Walk(from, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		target := to + path[len(from):]
		switch {
		case info.IsDir():
			return os.MkdirAll(target, info.Mode().Perm())
		case info.Mode()&fs.ModeSymlink != 0:
			link, err := os.Readlink(path)
			return errors.Join(err, os.Symlink(link, target))
		}
		content, err := readWritten(path)
		if err != nil {
			return err
		}
		return errors.Join(os.WriteFile(target, content, info.Mode().Perm()), os.Truncate(target, info.Size()))
	})
}

// readWritten reads a file up to its first megabyte of zeros. The files of the raft log are
// allocated in advance, and almost empty.
func readWritten(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if filepath.Ext(path) != ".wal" {
		return io.ReadAll(f)
	}
	var content []byte
	var zeros, block [1 << 20]byte
	for {
		n, err := io.ReadFull(f, block[:])
		if block == zeros {
			return content, nil
		}
		if content = append(content, block[:n]...); err == io.EOF || err == io.ErrUnexpectedEOF {
			return content, nil
		} else if err != nil {
			return nil, err
		}
	}
}
