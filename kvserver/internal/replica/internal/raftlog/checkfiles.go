package raftlog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"

	"muster/kvserver/disk"
	"muster/kvserver/report"
)

// CheckFiles is the part of Reopen that finds missing files, for a log that another process may have open.
func CheckFiles(dir string, had uint64) error {
	listFile := filepath.Join(dir, metadb.FileName)
	content, err := os.ReadFile(listFile)
	if errors.Is(err, os.ErrNotExist) || (err == nil && len(content) == 0) {
		return fmt.Errorf("%w: %s", ErrFileMissing, metadb.FileName)
	}
	if err != nil {
		return err
	}
	copied, err := copyList(content) // bbolt opens no file that is locked
	if err != nil {
		return fmt.Errorf("%s %s without a temporary copy: %w", listFile, report.NotChecked, err)
	}
	defer os.RemoveAll(copied) //nolint:errcheck // it has only names and numbers
	var list metadb.BoltMetaDB
	state, err := list.Load(copied)
	if err != nil {
		return disk.Damaged(listFile, errors.New("it is no list of segments"))
	}
	for _, s := range state.Segments {
		info, err := os.Stat(filepath.Join(dir, segment.FileName(s)))
		if err == nil && had >= s.BaseIndex && info.Size() <= int64(s.IndexStart) {
			return errors.Join(disk.Damaged(filepath.Join(dir, info.Name()), errors.New("it is truncated")), list.Close())
		}
	}
	return errors.Join(segmentList{files: OSFiles(), had: had}.checkFiles(dir, state), list.Close())
}

// copyList prefers memory, which also has room while the disk is full.
func copyList(content []byte) (dir string, err error) {
	for _, parent := range []string{"/dev/shm", os.TempDir()} {
		if dir, err = os.MkdirTemp(parent, "musterd-check-"); err != nil {
			continue
		}
		if err = os.WriteFile(filepath.Join(dir, metadb.FileName), content, 0o600); err == nil {
			return dir, nil
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}
	return "", err
}
