package simulation

import (
	"os"
	"path/filepath"

	"github.com/hashicorp/raft-wal/types"

	"muster/kvserver/internal/base/platform"
	"muster/kvserver/test/support/testlog"
)

// logFiles is files for the raft log.
type logFiles struct {
	platform.LogFiles
	files files
}

func (l logFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	path := filepath.Join(dir, name)
	created, err := l.files.open(path, os.O_RDWR|os.O_CREATE|os.O_EXCL)
	if err != nil {
		return nil, err
	}
	return created, os.Truncate(path, int64(size))
}

func (l logFiles) OpenReader(dir, name string) (types.ReadableFile, error) {
	return l.files.open(filepath.Join(dir, name), os.O_RDONLY)
}

func (l logFiles) OpenWriter(dir, name string) (types.WritableFile, error) {
	return l.files.open(filepath.Join(dir, name), os.O_RDWR)
}

func (l logFiles) Delete(dir, name string) error { return l.files.Remove(filepath.Join(dir, name)) }

func (l logFiles) SyncDir(string) error { return l.files.sync() }

func (l logFiles) SegmentList() types.MetaStore {
	list := l.LogFiles.SegmentList().(testlog.List)
	l.files.process.held.Store(list, nil)
	return segmentList{list, l.files}
}

// segmentList lets a transaction of bbolt take effect between its two syncs.
type segmentList struct {
	testlog.List
	files files
}

func (l segmentList) transact(change func() error) error {
	if err := l.files.sync(); err != nil {
		return err
	}
	if err := change(); err != nil {
		return err
	}
	return l.files.sync()
}

func (l segmentList) Load(dir string) (types.PersistentState, error) {
	l.files.process.proceed()
	return l.List.Load(dir)
}

func (l segmentList) GetStable(key []byte) ([]byte, error) {
	l.files.process.proceed()
	return l.List.GetStable(key)
}

func (l segmentList) CommitState(state types.PersistentState) error {
	return l.transact(func() error { return l.List.CommitState(state) })
}

func (l segmentList) SetStable(key, value []byte) error {
	return l.transact(func() error { return l.List.SetStable(key, value) })
}

func (l segmentList) SetTogether(values map[string][]byte) error {
	return l.transact(func() error { return l.List.SetTogether(values) })
}
