package mvcc

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/disk"
)

// watchedBlobs records how blob files are read.
type watchedBlobs struct {
	vfs.FS
	mu         sync.Mutex
	last       string // the file of the last read
	changes    int    // of that file
	prefetched int64  // bytes
}

func (fs *watchedBlobs) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := fs.FS.Open(name, opts...)
	if err != nil || !strings.HasSuffix(name, ".blob") {
		return file, err
	}
	return watchedBlob{file, fs, name}, nil
}

type watchedBlob struct {
	vfs.File
	fs   *watchedBlobs
	name string
}

func (f watchedBlob) ReadAt(p []byte, offset int64) (int, error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.fs.last != f.name {
		f.fs.last = f.name
		f.fs.changes++
	}
	return f.File.ReadAt(p, offset)
}

func (f watchedBlob) Prefetch(_, length int64) error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	f.fs.prefetched += length
	return nil
}

func TestPrefetch(t *testing.T) {
	const size, value = 1 << 20, 4 << 10
	for name, test := range map[string]struct {
		reads int
		apart time.Duration
		want  int64
	}{
		"a scan":             {size / value, time.Millisecond, size},
		"some values":        {size/value/prefetchShare - 1, time.Millisecond, 0},
		"all values, slowly": {size / value, 100 * time.Millisecond, 0},
	} {
		t.Run(name, func(t *testing.T) {
			fs, now := &watchedBlobs{FS: vfs.NewMem()}, time.Now()
			must(t, disk.WriteFile(fs, "/1.blob", make([]byte, size)))
			file, err := prefetching{fs, func() time.Time { return now }}.Open("/1.blob")
			must(t, err)
			for i := range test.reads {
				now = now.Add(test.apart)
				_, err := file.ReadAt(make([]byte, value), int64(i)*value)
				must(t, err)
			}
			must(t, file.Close())
			if fs.prefetched != test.want {
				t.Errorf("%d bytes were prefetched, want %d", fs.prefetched, test.want)
			}
		})
	}
}

// Neighbouring keys are in different blob files here, as they are after updates in random order.
func TestVerificationReadsOneBlobFileAfterTheOther(t *testing.T) {
	const files, values = 6, 50
	fs := &watchedBlobs{FS: vfs.NewMem()}
	s := openStore(t, fs)
	defer closeStore(t, s)
	for file := range files {
		for i := range values {
			change(t, s, fmt.Sprintf("put k%03d-%d %s", i, file, strings.Repeat("v", 3*blobValue)))
		}
		must(t, s.Flush())
	}
	must(t, verifyAll(t.Context(), s))
	if fs.changes != files {
		t.Errorf("the verification changed %d times between %d files", fs.changes, files)
	}
}
