package raftlog

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/hashicorp/raft-wal/types"
)

type countedSyncs struct {
	types.WritableFile
	syscall.Conn
	full int
}

func (f *countedSyncs) Sync() error {
	f.full++
	return f.WritableFile.Sync()
}

func TestOnlyTheFirstSyncIsAFullOne(t *testing.T) {
	dir := t.TempDir()
	created, err := OSFiles().Create(dir, "segment", 4096)
	if err != nil {
		t.Fatal(err)
	}
	opened, err := OSFiles().OpenWriter(dir, "segment")
	if err != nil {
		t.Fatal(err)
	}
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	for _, file := range []*segmentFile{created.(*segmentFile), opened.(*segmentFile)} {
		counted := &countedSyncs{WritableFile: file.WritableFile, Conn: file.WritableFile.(syscall.Conn)}
		file.WritableFile = counted
		if err := errors.Join(file.Sync(), file.Sync(), file.Sync()); err != nil || counted.full != 1 {
			t.Errorf("%d of three syncs were full ones: %v", counted.full, err)
		}
		counted.Conn = null
		if err := errors.Join(file.Sync(), file.Close()); !errors.Is(err, syscall.EINVAL) {
			t.Errorf("a sync that the kernel refuses returns %v", err)
		}
	}
}
