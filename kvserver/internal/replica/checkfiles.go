package replica

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"muster/kvserver/hint"
	"muster/kvserver/internal/replica/internal/raftlog"
	"muster/kvserver/internal/replica/internal/snapshotstore"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/report"
)

// CheckFiles returns the error with which Start would refuse the data directory. It only reads, and takes no lock.
// A running member replaces files meanwhile, so only an error that stays the same counts.
func CheckFiles(config Config) error {
	const repeats, attempts, pause = 3, 20, 150 * time.Millisecond
	last, seen := "", 0
	for range attempts {
		err := checkFiles(config)
		if err == nil {
			return nil
		}
		if err.Error() != last {
			last, seen = err.Error(), 0
		}
		seen++
		if seen == repeats {
			return err
		}
		<-time.After(pause)
	}
	return hint.Add(fmt.Errorf("the files in %s %s: they change too quickly", config.Dir, report.NotChecked), "try again")
}

func checkFiles(config Config) error {
	dir := config.Dir
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil // a start creates it
	}
	if err := checkAccess(dir); err != nil {
		return hint.Add(err, "make the data directory and its files writable for the user of musterd")
	}
	if err := raftlog.CheckDir(dir, config.LogDir); err != nil {
		return err
	}
	known, err := LoadIdentity(dir)
	if err != nil {
		return err
	}
	if known == nil {
		if info, err := os.Stat(filepath.Join(dir, etcdDirectory)); err == nil && info.IsDir() {
			return hint.Add(fmt.Errorf("%s has data of etcd, which %s", dir, report.NotChecked), "start the member to see whether it accepts the data")
		}
		return refuseUnknownData(vfs.Default, dir)
	}
	if err := known.admit(config, known.Snapshot); err != nil || !known.Founded {
		return err
	}
	had := readHistory(vfs.Default, dir).Tip().Last
	snapshot, err := snapshotstore.RecordedIndex(vfs.Default, filepath.Join(dir, "snapshots"))
	if err != nil {
		return err
	}
	if snapshot == 0 {
		return missingData(dir, "snapshot record")
	}
	if had <= snapshot {
		had = 0 // the entries came with a snapshot
	}
	switch err := raftlog.CheckFiles(filepath.Join(dir, "log"), had); {
	case errors.Is(err, raftlog.ErrFileMissing):
		return fmt.Errorf("%w: %w", missingData(dir, "raft log"), err)
	case err != nil:
		return err
	}
	exists, err := machine.CheckFiles(filepath.Join(dir, "kv"))
	if err == nil && !exists {
		return missingData(dir, "database")
	}
	return err
}

// checkAccess asks the kernel about the directories in which a start writes, and about their files.
func checkAccess(dir string) error {
	access := func(path string, mode uint32) error {
		if err := unix.Access(path, mode); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return &fs.PathError{Op: "open", Path: path, Err: err}
		}
		return nil
	}
	const readWrite = unix.R_OK | unix.W_OK
	if err := access(dir, readWrite|unix.X_OK); err != nil {
		return err
	}
	for _, part := range []string{"kv/", "log/", "snapshots/"} { // with the slash, a link is followed
		err := filepath.WalkDir(dir+"/"+part, func(path string, entry fs.DirEntry, err error) error {
			switch {
			case errors.Is(err, fs.ErrNotExist):
				return nil
			case err != nil:
				return err
			case entry.IsDir() || part == "log/" || entry.Name() == "LOCK":
				return access(path, readWrite)
			}
			return access(path, unix.R_OK)
		})
		if err != nil {
			return err
		}
	}
	return nil
}
