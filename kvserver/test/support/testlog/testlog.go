// Package testlog has entries, slow disks and damage for tests of the raft log and the store.
package testlog

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
)

// Commands returns entries of one term that contain the word "needle".
func Commands(term uint64, first, last uint64) []*raft.Log {
	var logs []*raft.Log
	for index := first; index <= last; index++ {
		logs = append(logs, &raft.Log{Index: index, Term: term, Type: raft.LogCommand, Data: []byte("needle in the log")})
	}
	return logs
}

// FlipByte damages the nth occurrence of text in the one segment below dir.
func FlipByte(t *testing.T, dir string, text []byte, nth int) {
	t.Helper()
	segments, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	if err != nil || len(segments) != 1 {
		t.Fatalf("segments are %v, %v", segments, err)
	}
	data, err := os.ReadFile(segments[0])
	if err != nil {
		t.Fatal(err)
	}
	at := -1
	for range nth {
		next := bytes.Index(data[at+1:], text)
		if next < 0 {
			t.Fatalf("%q is not in the log %d times", text, nth)
		}
		at += 1 + next
	}
	file, err := os.OpenFile(segments[0], os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := file.WriteAt([]byte{data[at] ^ 1}, int64(at)); err != nil {
		t.Fatal(err)
	}
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
}

// SmallSegments lets the log begin a new file after some writes. It changes a global
// variable, so the test must not be parallel.
func SmallSegments(t *testing.T) {
	t.Helper()
	before := wal.DefaultSegmentSize
	wal.DefaultSegmentSize = 16 << 10
	t.Cleanup(func() { wal.DefaultSegmentSize = before })
}
