package objectstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/disk"
	"muster/kvserver/hint"
)

// directory is a Store of files.
type directory struct {
	root   string
	mounts *mounts
}

// OpenDirectory returns the store in a directory, which the first Put creates. The file record,
// unless empty, remembers on which disk the directory is.
func OpenDirectory(root, record string) Store {
	return detached{directory{root, &mounts{table: "/etc/fstab", record: record, isMounted: isMountPoint}}}
}

// partSuffix matches the end of the name of a file that is not complete.
var partSuffix = regexp.MustCompile(`(?:\.\d+)?\.part$`)

func (d directory) path(name string) string { return filepath.Join(d.root, filepath.FromSlash(name)) }

// Put implements Store.
func (d directory) Put(ctx context.Context, name string, content io.Reader) error {
	if _, err := d.mounts.resolve(d.root); err != nil {
		return err
	}
	err := writeFile(ctx, d.path(name), content)
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) {
		return hint.Add(err,
			"mount the file system that all members share at %s, make it writable for the user of the member, and restart the member", d.root)
	}
	if err != nil {
		return err
	}
	return disk.SyncDir(vfs.Default, d.root) // the folder may be new
}

func writeFile(ctx context.Context, path string, content io.Reader) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	// Each writer has its own file: a former leader can still be writing the same object.
	file, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*.part")
	if err != nil {
		return err
	}
	_, err = io.Copy(file, produced{content, activityOf(ctx)})
	if err = errors.Join(err, file.Sync(), file.Close(), ctx.Err()); err == nil {
		err = os.Rename(file.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}
	return disk.SyncDir(vfs.Default, filepath.Dir(path))
}

// Get implements Store.
func (d directory) Get(_ context.Context, name string) (io.ReadCloser, error) {
	return os.Open(d.path(name))
}

// List implements Store.
func (d directory) List(ctx context.Context) ([]string, error) {
	entries, err := d.Entries(ctx, "", "")
	return Names(entries), err
}

// Entries implements Store.
func (d directory) Entries(ctx context.Context, prefix, after string) ([]Entry, error) {
	return d.files(ctx, func(name string) bool {
		return strings.HasPrefix(name, prefix) && name > after && !strings.HasSuffix(name, ".part")
	})
}

func (d directory) files(ctx context.Context, accept func(name string) bool) (entries []Entry, err error) {
	root, err := d.mounts.resolve(d.root)
	if err != nil {
		return nil, err
	}
	err = fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		activityOf(ctx).advance(0)
		if err == nil && entry.IsDir() && name != "." && (name == "lost+found" || name[0] == '.') {
			return fs.SkipDir // directories of the file system itself, which only root can read
		}
		if err == nil && entry.IsDir() {
			if info, err := entry.Info(); err == nil {
				noteTime(ctx, info.ModTime())
			}
		}
		if err == nil && entry.Type().IsRegular() && accept(name) {
			var info fs.FileInfo
			if info, err = entry.Info(); err == nil {
				entries = append(entries, Entry{Name: name, Modified: info.ModTime(), Size: info.Size(), Version: info.ModTime().String()})
			}
		}
		if err == nil || errors.Is(err, fs.ErrNotExist) { // nothing was written yet, or the file was just deleted
			return ctx.Err()
		}
		return fmt.Errorf("%s: %w", d.root, err)
	})
	slices.SortFunc(entries, byName)
	return entries, err
}

// Delete implements Store.
func (d directory) Delete(_ context.Context, name string) error {
	if err := os.Remove(d.path(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// RemoveUnfinished implements Store.
func (d directory) RemoveUnfinished(ctx context.Context, before time.Time, accept func(string) bool) error {
	parts, err := d.files(ctx, func(name string) bool {
		return strings.HasSuffix(name, ".part") && accept(partSuffix.ReplaceAllString(name, ""))
	})
	for _, part := range parts {
		if err == nil && part.Modified.Before(before) {
			err = d.Delete(ctx, part.Name)
		}
	}
	return err
}
