package archive

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/disk"
)

// directory is a Store of files.
type directory string

// partSuffix marks a file that is not complete.
const partSuffix = ".part"

func (d directory) path(name string) string {
	return filepath.Join(string(d), filepath.FromSlash(name))
}

// Put implements Store.
func (d directory) Put(ctx context.Context, name string, content io.Reader) error {
	path := d.path(name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	// Each writer has its own file: a former leader can still be writing the same object.
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*"+partSuffix)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, content)
	if err = errors.Join(err, ctx.Err(), file.Sync(), file.Close()); err == nil {
		err = os.Rename(file.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}
	return disk.SyncDir(vfs.Default, filepath.Dir(path))
}

// partName matches the temporary files of Put, and no other files of the user.
var partName = regexp.MustCompile(`^(?:(?:snapshot|log)-[\d-]+(?:\.db)?\.zst(?:\.age)?|verified-\d+|head\.json\.zst)(?:\.\d+)?\.part$`)

// removeParts removes the temporary files that were last written before a time.
func (d directory) removeParts(before time.Time) error {
	return filepath.WalkDir(string(d), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() && partName.MatchString(entry.Name()) {
			var info fs.FileInfo
			if info, err = entry.Info(); err == nil && info.ModTime().Before(before) {
				err = os.Remove(path)
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // nothing was written yet, or the writer has finished
			return nil
		}
		return err
	})
}

// Get implements Store.
func (d directory) Get(_ context.Context, name string) (io.ReadCloser, error) {
	return os.Open(d.path(name))
}

// List implements Store.
func (d directory) List(ctx context.Context) ([]string, error) {
	var names []string
	root, err := filepath.EvalSymlinks(string(d))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	err = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || strings.HasSuffix(path, partSuffix) {
			return err
		}
		name, err := filepath.Rel(root, path)
		names = append(names, filepath.ToSlash(name))
		return errors.Join(err, ctx.Err())
	})
	return names, err
}

// Delete implements Store.
func (d directory) Delete(_ context.Context, name string) error {
	if err := os.Remove(d.path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
