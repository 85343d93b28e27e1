package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/disk"
	"muster/kvserver/hint"
)

// OpenDir makes the directory of the raft log, and returns its path within
// the data directory. A log that is elsewhere is linked from there: the data
// directory itself knows where its log is, whatever a later start says.
func OpenDir(dataDir, elsewhere string, logger *slog.Logger) (string, error) {
	if err := CheckDir(dataDir, elsewhere); err != nil {
		return "", err
	}
	inside := filepath.Join(dataDir, "log")
	if err := makeDir(cmp.Or(elsewhere, inside)); err != nil {
		return "", err
	}
	if _, err := os.Lstat(inside); err == nil {
		warnUnlessPrivate(inside, logger)
		return inside, nil
	}
	elsewhere, err := filepath.Abs(elsewhere)
	if err != nil {
		return "", err
	}
	if err := makePrivate(elsewhere); err != nil {
		return "", err
	}
	if err := os.Symlink(elsewhere, inside); err != nil {
		return "", fmt.Errorf("create the symbolic link to the raft log: %w", err)
	}
	return inside, disk.SyncDir(vfs.Default, dataDir)
}

// CheckDir returns the error with which OpenDir refuses its arguments. It only reads.
func CheckDir(dataDir, elsewhere string) error {
	inside := filepath.Join(dataDir, "log")
	target, noLink := os.Readlink(inside)
	if elsewhere == "" {
		if _, err := os.Stat(inside); err != nil && noLink == nil {
			return hint.Add(fmt.Errorf("the raft log is in %s: %w", target, err), "restore that directory, for example by mounting its disk")
		}
		return nil
	}
	elsewhere, err := filepath.Abs(elsewhere)
	switch {
	case err != nil || target == elsewhere:
		return err
	case noLink == nil:
		return hint.Add(fmt.Errorf("the raft log is in %s, not in --wal-dir %s", target, elsewhere), "pass --wal-dir %s, or do not pass the flag", target)
	case !errors.Is(noLink, fs.ErrNotExist) || elsewhere == inside:
		return hint.Add(fmt.Errorf("the raft log is in %s, not in --wal-dir %s", inside, elsewhere), "do not pass --wal-dir, or move the directory there and replace it with a symbolic link")
	}
	if entries, err := os.ReadDir(elsewhere); len(entries) > 0 || (err != nil && !errors.Is(err, fs.ErrNotExist)) {
		return errors.Join(err, hint.Add(fmt.Errorf("--wal-dir %s is not empty", elsewhere), "pass an empty directory for the raft log of the new member"))
	}
	return nil
}

func makeDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create the raft log directory: %w", err)
	}
	return nil
}

// makePrivate closes a directory to the other users of the machine: the log has
// every value that clients write, and its files may be read by anybody.
func makePrivate(dir string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return fmt.Errorf("read the mode of the raft log directory: %w", err)
	}
	if info.Mode().Perm()&0o077 == 0 {
		return nil
	}
	if err := os.Chmod(dir, 0o700); err != nil {
		return hint.Add(fmt.Errorf("other users can read the raft log: %w", err), "change the owner of the directory to the user of musterd, or use a subdirectory")
	}
	return nil
}

// warnUnlessPrivate is makePrivate for a log that is in use: its member goes on.
func warnUnlessPrivate(dir string, logger *slog.Logger) {
	if err := makePrivate(dir); err != nil {
		logger.Warn("other users may be able to read the raft log", "error", err)
	}
}
