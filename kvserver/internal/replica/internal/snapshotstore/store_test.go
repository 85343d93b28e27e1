package snapshotstore

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"muster/kvserver/internal/store/machine"
)

// raft takes its own snapshots beside its main loop, where one may be received
// meanwhile.
func TestOwnSnapshotDoesNotReplaceANewerOne(t *testing.T) {
	dir := t.TempDir()
	m, err := machine.Open(filepath.Join(dir, "kv"), machine.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	s, err := Open(vfs.Default, filepath.Join(dir, "snapshots"), m, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	own, err := s.Create(1, 5, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, staged := range []bool{true, false} {
		if err := s.recordLocked(snapshotRecord{Format: snapshotFormat, Index: 9, Term: 1, Staged: staged}); err != nil {
			t.Fatal(err)
		}
		if err := own.Close(); !errors.Is(err, errOutdated) {
			t.Errorf("staged %v: an older snapshot is recorded: %v", staged, err)
		}
		if s.current.Index != 9 || s.current.Staged != staged {
			t.Errorf("staged %v: the record is %+v", staged, s.current)
		}
	}
}

func TestSenderRemovesItsCheckpoint(t *testing.T) {
	dir := t.TempDir()
	m, err := machine.Open(filepath.Join(dir, "kv"), machine.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	s, err := Open(vfs.Default, filepath.Join(dir, "snapshots"), m, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Bootstrap(1, 1, raft.Configuration{}); err != nil {
		t.Fatal(err)
	}
	_, stream, err := s.Open("1-1")
	if err != nil {
		t.Fatal(err)
	}
	_, err = io.Copy(io.Discard, stream)
	if err := errors.Join(err, stream.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(stream.(*checkpoint).dir); err == nil {
		t.Error("the sender keeps the checkpoint")
	}
}
