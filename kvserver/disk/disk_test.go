package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"muster/kvserver/hint"
)

func TestWriteFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "record")
	if _, err := ReadFile(vfs.Default, path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: %v, want ErrNotExist", err)
	}
	for _, want := range []string{"a long first content", "second"} {
		if err := WriteFile(vfs.Default, path, []byte(want)); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadFile(vfs.Default, path); err != nil || string(got) != want {
			t.Errorf("the file has %q (%v), want %q", got, err, want)
		}
	}
	names, err := os.ReadDir(filepath.Dir(path))
	if err != nil || len(names) != 1 {
		t.Errorf("the directory has %v (%v), want the file only", names, err)
	}
}

func TestExplain(t *testing.T) {
	dir := t.TempDir()
	other := errors.New("not of a disk")
	if got := Explain(vfs.Default, dir, other); got != other { //nolint:errorlint // the same value is wanted
		t.Errorf("%v became %v", other, got)
	}
	for cause, advice := range map[error]string{
		syscall.ENOSPC: "free disk space",
		syscall.EDQUOT: "free disk space",
		syscall.EIO:    "the kernel log",
		syscall.EROFS:  "the kernel log",
	} {
		got := Explain(vfs.Default, "/nowhere", &fs.PathError{Op: "write", Path: filepath.Join(dir, "x"), Err: cause})
		if !errors.Is(got, cause) {
			t.Errorf("%v does not wrap %v", got, cause)
		}
		for _, part := range []string{cause.Error(), "the file system /", " free)", advice} {
			if !strings.Contains(hint.Line(got), part) {
				t.Errorf("%q lacks %q", got, part)
			}
		}
	}
}

// failing is a file system on which nothing can be written.
type failing struct {
	vfs.FS
	err error
}

func (f failing) Create(string, vfs.DiskWriteCategory) (vfs.File, error) { return nil, f.err }

func (f failing) Rename(string, string) error { return f.err }

func TestWatchReportsTheFirstFault(t *testing.T) {
	for _, test := range []struct {
		err    error
		counts bool
	}{{syscall.ENOSPC, true}, {syscall.EIO, true}, {fs.ErrNotExist, false}} {
		var reported []error
		watch := NewWatch(failing{vfs.Default, test.err}, func(err error) { reported = append(reported, err) })
		if _, err := watch.Create("file", vfs.WriteCategoryUnspecified); !errors.Is(err, test.err) {
			t.Errorf("the error is %v, want %v", err, test.err)
		}
		if watch.Failed() != test.counts || (len(reported) == 1) != test.counts {
			t.Errorf("%v: failed %v, reported %v", test.err, watch.Failed(), reported)
		}
	}
}

func TestReadInProgressCounts(t *testing.T) {
	var watch *Watch
	var stalled time.Duration
	watch = NewWatch(errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileReadAt {
			stalled = watch.Stalled(time.Now().Add(time.Minute))
		}
		return nil
	})), nil)
	file, err := watch.Open("watch.go")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.ReadAt(make([]byte, 1), 0); err != nil || stalled < time.Minute {
		t.Errorf("a minute into a read the disk has stalled for %v: %v", stalled, err)
	}
}
