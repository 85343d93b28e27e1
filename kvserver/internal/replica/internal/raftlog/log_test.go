package raftlog

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/types"

	"muster/kvserver/test/support/testlog"
	"muster/kvserver/test/support/wait"
)

func openTestLog(t *testing.T, dir string) *Log {
	t.Helper()
	log, err := Open(dir, nil, hclog.NewNullLogger(), func(error) {})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	return log
}

func TestDamagedLogEntryIsNeverReturned(t *testing.T) {
	dir := t.TempDir()
	log := openTestLog(t, dir)
	if err := log.StoreLogs(testlog.Commands(3, 1, 3)); err != nil {
		t.Fatal(err)
	}
	var entry raft.Log
	if err := log.GetLog(2, &entry); err != nil || string(entry.Data) != "needle in the log" || len(entry.Extensions) != 0 {
		t.Fatalf("entry 2 is %+v, %v", entry, err)
	}
	testlog.FlipByte(t, dir, []byte("needle"), 2)
	for index, want := range map[uint64]error{1: nil, 2: errChecksum, 3: nil} {
		if err := log.GetLog(index, &raft.Log{}); !errors.Is(err, want) {
			t.Errorf("entry %d: %v, want %v", index, err, want)
		}
	}
	if err := log.GetLog(4, &raft.Log{}); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("entry 4: %v, want ErrLogNotFound", err)
	}
}

// The checksum covers what identifies an entry, not only its payload.
func TestChecksumCoversIdentity(t *testing.T) {
	entry := raft.Log{Index: 7, Term: 3, Type: raft.LogCommand, Data: []byte("x")}
	sum := checksum(&entry)
	for name, change := range map[string]func(*raft.Log){
		"index": func(l *raft.Log) { l.Index++ },
		"term":  func(l *raft.Log) { l.Term++ },
		"type":  func(l *raft.Log) { l.Type = raft.LogNoop },
		"data":  func(l *raft.Log) { l.Data = []byte("y") },
	} {
		other := entry
		change(&other)
		if checksum(&other) == sum {
			t.Errorf("the checksum does not cover the %s", name)
		}
	}
}

func TestFit(t *testing.T) {
	for name, test := range map[string]struct {
		first, last, term uint64 // of the log, empty when last is 0
		index, at         uint64 // of the snapshot
		want              uint64 // last index afterwards
		fails             bool
	}{
		"nothing":                              {},
		"no snapshot":                          {first: 1, last: 9, term: 2, want: 9},
		"log gone, snapshot":                   {index: 5, at: 2},
		"snapshot inside the log":              {first: 1, last: 9, term: 2, index: 5, at: 2, want: 9},
		"log continues":                        {first: 6, last: 9, term: 2, index: 5, at: 2, want: 9},
		"log ends below the snapshot":          {first: 1, last: 4, term: 2, index: 5, at: 2},
		"log ends at the snapshot":             {first: 1, last: 5, term: 2, index: 5, at: 2, want: 5},
		"another leader's entries past it":     {first: 1, last: 9, term: 2, index: 5, at: 3},
		"another leader's entry ends the log":  {first: 1, last: 5, term: 2, index: 5, at: 3},
		"gap after the snapshot":               {first: 7, last: 9, term: 2, index: 5, at: 2, fails: true},
		"log begins late and no snapshot":      {first: 2, last: 9, term: 2, fails: true},
		"another leader's entries up to there": {first: 4, last: 5, term: 2, index: 5, at: 3},
	} {
		t.Run(name, func(t *testing.T) {
			log := openTestLog(t, t.TempDir())
			if test.last > 0 {
				if err := log.StoreLogs(testlog.Commands(test.term, test.first, test.last)); err != nil {
					t.Fatal(err)
				}
			}
			err := log.Fit(test.index, test.at)
			if (err != nil) != test.fails {
				t.Fatalf("error %v, want one: %v", err, test.fails)
			}
			if test.fails {
				return
			}
			if last, err := log.LastIndex(); err != nil || last != test.want {
				t.Errorf("the log ends at %d (%v), want %d", last, err, test.want)
			}
			next := max(test.want, test.index) + 1
			if err := log.StoreLogs(testlog.Commands(9, next, next)); err != nil {
				t.Errorf("the log does not take entry %d: %v", next, err)
			}
		})
	}
}

// faultyEntries is a log store whose writes hang or fail on demand.
type faultyEntries struct {
	entries
	err   error
	enter chan struct{}
	leave chan struct{}
}

func (f *faultyEntries) StoreLogs([]*raft.Log) error {
	if f.enter != nil {
		f.enter <- struct{}{}
		<-f.leave
	}
	return f.err
}

func TestFirstFailedWriteIsTheLast(t *testing.T) {
	reported := make(chan error, 2)
	faulty := &faultyEntries{err: errors.New("input/output error")}
	log := &Log{entries: faulty, onFail: func(err error) { reported <- err }}
	if err := log.StoreLogs(testlog.Commands(1, 1, 1)); !errors.Is(err, faulty.err) {
		t.Errorf("a failed write returns %v", err)
	}
	if err := <-reported; !errors.Is(err, faulty.err) {
		t.Errorf("reported %v", err)
	}
	faulty.err = nil // the disk claims to be well again
	if err := log.StoreLogs(testlog.Commands(1, 1, 1)); !errors.Is(err, errLogFailed) {
		t.Errorf("a write after a failed one returns %v, want errLogFailed", err)
	}
	if err := log.DeleteRange(1, 1); !errors.Is(err, errLogFailed) {
		t.Errorf("a deletion after a failed write returns %v, want errLogFailed", err)
	}
	// Raft panics when it cannot save its term; the write never returns.
	returned := make(chan struct{})
	go func() {
		_ = log.SetUint64([]byte("CurrentTerm"), 2)
		close(returned)
	}()
	select {
	case <-returned:
		t.Error("a term was saved, or refused, after a failed write")
	case <-time.After(50 * time.Millisecond): // long enough for a call that does nothing
	}
	if len(reported) > 0 {
		t.Errorf("reported again: %v", <-reported)
	}
}

func TestHangingWriteIsNoticed(t *testing.T) {
	faulty := &faultyEntries{enter: make(chan struct{}), leave: make(chan struct{})}
	log := &Log{entries: faulty}
	if got := log.Stalled(time.Now()); got != 0 {
		t.Errorf("an idle log has been stalled for %v", got)
	}
	done := make(chan error)
	go func() { done <- log.StoreLogs(testlog.Commands(1, 1, 1)) }()
	<-faulty.enter
	if got := log.Stalled(time.Now().Add(time.Minute)); got < time.Minute {
		t.Errorf("a minute into a write it has been running for %v", got)
	}
	close(faulty.leave)
	if err := <-done; err != nil {
		t.Error(err)
	}
	if got := log.Stalled(time.Now().Add(time.Minute)); got != 0 {
		t.Errorf("after the write the log has been stalled for %v", got)
	}
}

// The disk is full when the log needs its next file. The error says so.
func TestFullDiskAtTheEndOfASegment(t *testing.T) {
	testlog.SmallSegments(t)
	failed := make(chan error, 1)
	files := &fullFiles{Files: OSFiles()}
	log, err := Open(t.TempDir(), files, hclog.NewNullLogger(), func(err error) { failed <- err })
	if err != nil {
		t.Fatal(err)
	}
	files.full.Store(true)
	for index := uint64(1); err == nil; index++ {
		err = log.StoreLog(&raft.Log{Index: index, Term: 1, Data: make([]byte, 1000)})
	}
	select {
	case err := <-failed:
		if !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("the error is %v", err)
		}
	case <-time.After(wait.Patience):
		t.Error("the failure is not reported")
	}
}

// fullFiles has no space for another file.
type fullFiles struct {
	Files
	full atomic.Bool
}

func (f *fullFiles) Create(dir, name string, size uint64) (types.WritableFile, error) {
	if f.full.Load() {
		return nil, &os.PathError{Op: "preallocate", Path: filepath.Join(dir, name), Err: syscall.ENOSPC}
	}
	return f.Files.Create(dir, name, size)
}
