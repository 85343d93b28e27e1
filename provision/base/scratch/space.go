package scratch

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/dustin/go-humanize"

	"muster/provision/hint"
)

// CheckSpace returns an error if the disk of a directory, which need not exist yet, is known to lack the space.
func CheckSpace(dir string, need int64) error {
	existing := dir
	for _, err := os.Stat(existing); err != nil && existing != filepath.Dir(existing); _, err = os.Stat(existing) {
		existing = filepath.Dir(existing)
	}
	if free, known := freeBytes(existing); known && free < uint64(need) {
		return hint.Add(fmt.Errorf("%s are free for %s, and %s are needed", humanize.IBytes(free), dir, humanize.IBytes(uint64(need))), "free disk space there")
	}
	return nil
}

// TempDir is scratch.Dir for files of a size; 0 if that is unknown.
func TempDir(pattern string, size int64) (dir string, remove func(), err error) {
	if dir, err = temporary(size); err != nil {
		return "", nil, err
	}
	return Dir(dir, pattern)
}

// TempFile is the same for scratch.File.
func TempFile(pattern string, size int64) (path string, remove func(), err error) {
	dir, err := temporary(size)
	if err != nil {
		return "", nil, err
	}
	file, err := os.CreateTemp(dir, pattern)
	if err != nil {
		return "", nil, err
	}
	defer file.Close()
	return Take(file.Name())
}

func temporary(size int64) (string, error) {
	dir := OnDisk()
	if err := CheckSpace(dir, size); err != nil {
		return "", hint.Add(err, "set TMPDIR to a directory with that much free space")
	}
	return dir, nil
}
