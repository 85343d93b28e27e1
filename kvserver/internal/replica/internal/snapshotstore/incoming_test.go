package snapshotstore

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"muster/kvserver/disk"
)

const testIndex = 9

var testFiles = map[string]string{"a": strings.Repeat("0123456789", 100), "b": strings.Repeat("abcdefg", 300)}

// receiver is a store, and the archive that it gets.
type receiver struct {
	*Store
	t       *testing.T
	archive []byte
	size    int64
	full    errorfs.Toggle
}

// withReceiver runs a test in a bubble, which also fails it if an unpacker is left behind.
func withReceiver(t *testing.T, test func(*testing.T, *receiver)) {
	synctest.Test(t, func(t *testing.T) {
		from := vfs.NewMem()
		for name, text := range testFiles {
			if err := disk.WriteStream(from, name, strings.NewReader(text)); err != nil {
				t.Fatal(err)
			}
		}
		stream, err := openCheckpoint(from, "")
		if err != nil {
			t.Fatal(err)
		}
		r := &receiver{t: t, size: archiveSize(stream.content)}
		if r.archive, err = io.ReadAll(stream); err != nil {
			t.Fatal(err)
		}
		r.full.Injector = errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileWrite {
				return syscall.ENOSPC
			}
			return nil
		})
		if r.Store, err = Open(errorfs.Wrap(vfs.NewMem(), &r.full), "snapshots", nil, slog.New(slog.DiscardHandler)); err != nil {
			t.Fatal(err)
		}
		test(t, r)
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	})
}

func (r *receiver) write(index uint64, attempt Attempt, end int64) (raft.SnapshotSink, error) {
	sink, err := r.Create(1, index, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		r.t.Fatal(err)
	}
	r.Expect(attempt)
	_, err = io.Copy(sink, bytes.NewReader(r.archive[attempt.Offset:end]))
	return sink, err
}

// interrupt is an attempt that ends early.
func (r *receiver) interrupt(transfer string, offset, end int64) {
	r.t.Helper()
	sink, err := r.write(testIndex, Attempt{transfer, offset, r.size}, end)
	if err := errors.Join(err, sink.Cancel()); err != nil {
		r.t.Fatal(err)
	}
	synctest.Wait()
}

// finish is an attempt that brings the rest.
func (r *receiver) finish(transfer string, offset int64) error {
	sink, err := r.write(testIndex, Attempt{transfer, offset, r.size}, r.size)
	if err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (r *receiver) mustBeStaged() {
	r.t.Helper()
	if r.current == nil || !r.current.Staged || r.current.Index != testIndex {
		r.t.Fatalf("the record is %+v", r.current)
	}
	for name, text := range testFiles {
		if got, err := disk.ReadFile(r.files, r.files.PathJoin(r.incoming.dir, name)); err != nil || string(got) != text {
			r.t.Fatalf("%s has %d other bytes (%v)", name, len(got), err)
		}
	}
}

func (r *receiver) mustHaveNothing() {
	r.t.Helper()
	if _, err := r.files.Stat(r.incoming.dir); err == nil || r.current != nil {
		r.t.Errorf("the directory is still there, or the record is %+v", r.current)
	}
	if offset, final := r.Received("one"); offset != 0 || !final {
		r.t.Errorf("the transfer can continue at %d (final: %t)", offset, final)
	}
}

func TestSnapshotContinuesAtAnyByte(t *testing.T) {
	for _, step := range []int64{1, 100, tarBlock, 3000} {
		withReceiver(t, func(t *testing.T, r *receiver) {
			var offset int64
			for ; offset+step < r.size; offset += step {
				r.interrupt("one", offset, offset+step)
				if got, final := r.Received("one"); got != offset+step || !final || r.current != nil {
					t.Fatalf("after %d bytes the store has %d (final: %t), and the record %+v", offset+step, got, final, r.current)
				}
			}
			if err := r.finish("one", offset); err != nil {
				t.Fatal(err)
			}
			r.mustBeStaged()
		})
	}
}

func TestContinuationMustFit(t *testing.T) {
	withReceiver(t, func(t *testing.T, r *receiver) {
		if err := r.finish("one", 700); !errors.Is(err, errDoesNotFit) {
			t.Errorf("without a beginning: %v", err)
		}
		r.interrupt("one", 0, 700)
		for name, wrong := range map[string]struct {
			index   uint64
			attempt Attempt
		}{
			"another transfer": {testIndex, Attempt{"two", 700, r.size}},
			"a gap":            {testIndex, Attempt{"one", 701, r.size}},
			"an overlap":       {testIndex, Attempt{"one", 699, r.size}},
			"another size":     {testIndex, Attempt{"one", 700, r.size + 1}},
			"another index":    {testIndex + 1, Attempt{"one", 700, r.size}},
		} {
			sink, err := r.write(wrong.index, wrong.attempt, r.size)
			if !errors.Is(err, errDoesNotFit) || sink.Close() == nil || sink.Cancel() != nil || r.current != nil {
				t.Errorf("%s: %v, and the record is %+v", name, err, r.current)
			}
		}
		if err := r.finish("one", 700); err != nil {
			t.Fatal(err)
		}
		r.mustBeStaged()
	})
}

func TestOffsetIsNotFinalDuringAnAttempt(t *testing.T) {
	withReceiver(t, func(t *testing.T, r *receiver) {
		sink, err := r.write(testIndex, Attempt{"one", 0, r.size}, 700)
		<-time.After(time.Hour)
		if err := errors.Join(err, r.ExpirePartial(time.Minute, func() bool { return false })); err != nil {
			t.Fatal(err)
		}
		if offset, final := r.Received("one"); offset != 700 || final {
			t.Errorf("the offset is %d, final: %t", offset, final)
		}
		_ = sink.Cancel()
	})
}

func TestAnotherTransferReplacesAPartialOne(t *testing.T) {
	for _, next := range []string{"two", ""} { // a leader of 0.11.0 sends no ID
		withReceiver(t, func(t *testing.T, r *receiver) {
			r.interrupt("one", 0, 700)
			if offset, _ := r.Received(next); offset != 0 {
				t.Errorf("another transfer gets the offset %d", offset)
			}
			leftover := r.files.PathJoin(r.incoming.dir, "of-the-first")
			if err := errors.Join(disk.WriteStream(r.files, leftover, strings.NewReader("x")), r.finish(next, 0)); err != nil {
				t.Fatal(err)
			}
			r.mustBeStaged()
			if _, err := r.files.Stat(leftover); err == nil {
				t.Error("the snapshots are mixed")
			}
		})
	}
}

func TestStagedSnapshotIsLeftAlone(t *testing.T) {
	withReceiver(t, func(t *testing.T, r *receiver) {
		r.interrupt("one", 0, 700)
		if err := r.finish("one", 700); err != nil {
			t.Fatal(err)
		}
		for _, offset := range []int64{0, 700} {
			if err := r.finish("one", offset); !errors.Is(err, errStaged) {
				t.Errorf("an attempt from byte %d: %v", offset, err)
			}
		}
		<-time.After(time.Hour)
		if err := errors.Join(r.ExpirePartial(time.Minute, func() bool { return false }), r.Close()); err != nil {
			t.Fatal(err)
		}
		r.mustBeStaged()
	})
}

func TestArchiveThatEndsBetweenFilesIsRefused(t *testing.T) {
	withReceiver(t, func(t *testing.T, r *receiver) {
		r.interrupt("one", 0, 700)
		sink, err := r.write(testIndex, Attempt{"one", 700, r.size}, 3*tarBlock)
		if err != nil || sink.Close() == nil {
			t.Errorf("the first file alone is accepted (%v)", err)
		}
		r.mustHaveNothing()
	})
}

func TestPartialSnapshotIsRemoved(t *testing.T) {
	room := func() bool { return true }
	for name, end := range map[string]func(*receiver) error{
		"the leader stays away": func(r *receiver) error {
			<-time.After(2 * time.Second)
			return r.ExpirePartial(time.Minute, room)
		},
		"the disk fills up": func(r *receiver) error { return r.ExpirePartial(time.Minute, func() bool { return false }) },
		"the member stops":  (*receiver).Close,
		"raft is replaced":  func(r *receiver) error { return r.incoming.remove() },
		"a leader of 0.11.0 is interrupted, too": func(r *receiver) error {
			r.interrupt("", 0, 700)
			return nil
		},
		"a write fails during an attempt": func(r *receiver) error {
			r.full.On()
			if err := r.finish("one", 700); !errors.Is(err, syscall.ENOSPC) {
				r.t.Errorf("the attempt ends with %v", err)
			}
			return nil
		},
		"the last write of an attempt fails": func(r *receiver) error {
			r.full.On()
			r.interrupt("one", 700, 701)
			if offset, _ := r.Received("one"); offset != 0 {
				r.t.Errorf("the transfer gets the offset %d", offset)
			}
			return r.ExpirePartial(time.Minute, room)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withReceiver(t, func(t *testing.T, r *receiver) {
				r.interrupt("one", 0, 700)
				<-time.After(time.Minute - time.Second)
				err := r.ExpirePartial(time.Minute, room)
				if offset, _ := r.Received("one"); err != nil || offset != 700 {
					t.Fatalf("%d bytes are kept (%v)", offset, err)
				}
				if err := end(r); err != nil {
					t.Fatal(err)
				}
				r.mustHaveNothing()
			})
		})
	}
}
