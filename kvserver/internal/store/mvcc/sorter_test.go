package mvcc

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// sortingFS has free space, and is the lowest file system, so that a sorter uses it.
type sortingFS struct {
	vfs.FS
	free    uint64
	garbles bool
}

func (fs *sortingFS) Unwrap() vfs.FS { return nil }

func (fs *sortingFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: fs.free}, nil
}

func (fs *sortingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := fs.FS.Create(name, category)
	if strings.HasSuffix(name, "unnamed") && fs.garbles {
		file = garbledFile{file}
	}
	return file, err
}

type garbledFile struct{ vfs.File }

func (f garbledFile) Write(p []byte) (int, error) {
	garbled := slices.Clone(p)
	garbled[len(p)-1]++
	return f.File.Write(garbled)
}

func TestChangesReadSmallRecordsOnce(t *testing.T) {
	const keys = 4000
	var want []string
	for _, c := range []struct {
		name            string
		free            uint64
		fails           []errorfs.OpKind
		garbles, sorted bool
	}{
		{name: "a full disk"},
		{name: "free space", free: 2 << 30, sorted: true},
		{name: "a failed write", free: 2 << 30, fails: []errorfs.OpKind{errorfs.OpFileWrite}},
		{name: "a failed read", free: 2 << 30, fails: []errorfs.OpKind{errorfs.OpFileReadAt}},
		{name: "changed bytes", free: 2 << 30, garbles: true, sorted: true},
	} {
		var reads atomic.Int64
		faulty := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileReadAt {
				reads.Add(1)
			}
			if strings.HasSuffix(op.Path, "unnamed") && slices.Contains(c.fails, op.Kind) {
				return errors.New("no")
			}
			return nil
		}))
		s, err := Open(testDir, Options{FS: &sortingFS{faulty, c.free, c.garbles}, CacheBytes: 64 << 10})
		must(t, err)
		s.bucketBytes = 64 << 10
		putScattered(t, s, keys, 100)
		putScattered(t, s, 10, 2*blobValue)
		change(t, s, "put a 1", fmt.Sprint("compact ", s.Head().Current), "del a")
		must(t, s.Flush())
		reads.Store(0)
		var got []string
		view := s.Pin()
		must(t, view.Changes(t.Context(), func(c Change) error {
			got = append(got, fmt.Sprintf("%v %s %s", c.Rev, c.Key, c.Record))
			return nil
		}))
		if want == nil {
			want = got
		}
		if len(got) != keys+2 || !slices.Equal(got, want) {
			t.Errorf("%s: the %d changes differ", c.name, len(got))
		}
		if few := reads.Load() < keys/2; few != c.sorted {
			t.Errorf("%s: %d reads for %d keys", c.name, reads.Load(), keys)
		}
		must(t, view.Close())
		closeStore(t, s)
	}
}

func TestChangesLeaveOneOfTwoProcessorsToRequests(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	s := openStore(t, vfs.NewMem())
	defer func() { closeStore(t, s) }()
	putScattered(t, s, 20*partChanges, 100)
	view := s.Pin()
	defer func() { must(t, view.Close()) }()
	change(t, s, "put by client")
	var busy, listed, overlaps atomic.Int64
	work := func() {
		if busy.Add(1) > 1 {
			overlaps.Add(1)
		}
		for range 10 {
			runtime.Gosched()
		}
		busy.Add(-1)
	}
	listing := WithPauses(t.Context(), func() { listed.Add(1); work() })
	must(t, view.Changes(listing, func(Change) error { work(); return nil }))
	if overlaps.Load() > 0 || listed.Load() == 0 {
		t.Errorf("the listing has run beside the delivery %d times in %d steps", overlaps.Load(), listed.Load())
	}
}
