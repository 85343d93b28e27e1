package raftlog

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"go.uber.org/goleak"
)

const segmentName, segmentSize = "1.wal", 4 * releaseStep

func newSegmentFile(t *testing.T) (dir string, file *os.File) {
	t.Helper()
	dir = t.TempDir()
	file, err := os.Create(filepath.Join(dir, segmentName))
	if err == nil {
		t.Cleanup(func() { _ = file.Close() })
		err = file.Truncate(segmentSize)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir, file
}

func TestDeletedSegmentIsFreedInSteps(t *testing.T) {
	dir, file := newSegmentFile(t)
	files := newReleasingFiles()
	defer files.close()
	if err := files.Delete(dir, segmentName); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(file.Name()); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the segment still has its name: %v", err)
	}
	for end := time.Now().Add(time.Minute); ; runtime.Gosched() {
		info, err := file.Stat()
		if err != nil || time.Now().After(end) {
			t.Fatalf("the segment was not shortened: %v", err)
		}
		if info.Size() == releaseStep {
			return
		}
	}
}

func TestCloseEndsTheRelease(t *testing.T) {
	before := goleak.IgnoreCurrent()
	dir := t.TempDir()
	log, err := Open(dir, nil, hclog.NewNullLogger(), func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	// A sparse segment of this size takes minutes to free in steps.
	segments, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	if err != nil || len(segments) != 1 {
		t.Fatalf("the segments are %q: %v", segments, err)
	}
	err = errors.Join(log.StoreLog(&raft.Log{Index: 1}), os.Truncate(segments[0], 10000*releaseStep), log.DeleteRange(1, 1), log.Close())
	if err != nil {
		t.Fatal(err)
	}
	goleak.VerifyNone(t, before)
}

func TestLinkedSegmentStaysWhole(t *testing.T) {
	dir, file := newSegmentFile(t)
	linked := filepath.Join(dir, "copy")
	if err := errors.Join(os.Link(file.Name(), linked), os.Remove(file.Name())); err != nil {
		t.Fatal(err)
	}
	newReleasingFiles().release(file)
	if info, err := os.Stat(linked); err != nil || info.Size() != segmentSize {
		t.Errorf("the copy: %v, %v", info, err)
	}
}
