package mvcc

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"muster/kvserver/disk"
)

const page = 4096

// watchedBlobs records how blob files are read, with a page cache that forgets nothing.
type watchedBlobs struct {
	vfs.FS
	mu      sync.Mutex
	last    string // the file of the last read
	changes int    // of that file
	cached  map[string]bool
	reads   int // from the disk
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
	_ = f.Prefetch(offset, int64(len(p)))
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if isValue := len(p) > 1; isValue && f.fs.last != f.name {
		f.fs.last = f.name
		f.fs.changes++
	}
	return f.File.ReadAt(p, offset)
}

func (f watchedBlob) Prefetch(offset, length int64) error {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.fs.cached == nil {
		f.fs.cached = map[string]bool{}
	}
	before := len(f.fs.cached)
	for at := offset / page; at*page < offset+length; at++ {
		f.fs.cached[fmt.Sprint(f.name, " ", at)] = true
	}
	if len(f.fs.cached) > before {
		f.fs.reads++
	}
	return nil
}

func TestPrefetch(t *testing.T) {
	const files, values, all = 8, 1024, 8 * 1024 // a value has one page
	random := rand.New(rand.NewPCG(1, 2))
	order := random.Perm(values)
	list := func(i int) (file, value int) { return i % files, i / files }
	for name, test := range map[string]struct {
		count                int
		at                   func(i int) (file, value int)
		memory               int64
		mostReads, mostPages int
	}{
		"a list":                {all, list, 1 << 30, all / 25, all},
		"a list on a busy disk": {all, list, 1 << 30, all / 25, all},
		"every third value":     {all / 3, func(i int) (int, int) { return i % files, i / files * 3 }, 1 << 30, all / 25, all},
		"two lists":             {all, func(i int) (int, int) { return i % files, i/files/2 + i/files%2*values/2 }, 1 << 30, all / 20, all},
		"a short list":          {all / 16, list, 1 << 30, all / 25, all / 4},
		"a list, little memory": {all / 2, list, aheadShare * files * 8 * page, all / 10, all/2 + files*8},
		"a list, no memory":     {all / 2, list, aheadShare * files * page, all / 2, all / 2},
		"the history":           {all, func(i int) (int, int) { return i / values, order[i%values] }, 1 << 30, all / 15, all},
		"gets":                  {100, func(i int) (int, int) { return i % files, order[i] }, 1 << 30, 100, 100},
	} {
		synctest.Test(t, func(t *testing.T) {
			kernel := &watchedBlobs{FS: vfs.NewMem()}
			fs, opened := newPrefetching(kernel, test.memory), make([]vfs.File, files)
			for i := range opened {
				path := fmt.Sprintf("/%d.blob", i)
				must(t, disk.WriteFile(kernel, path, make([]byte, values*page)))
				file, err := fs.Open(path)
				must(t, err)
				defer func() { must(t, file.Close()) }()
				opened[i] = file
			}
			for isBusy := strings.Contains(name, "busy disk"); isBusy && len(fs.steps) < prefetchDepth; {
				fs.steps <- struct{}{}
			}
			for i := range test.count {
				file, value := test.at(i)
				_, err := opened[file].ReadAt(make([]byte, page), int64(value)*page)
				must(t, err)
				synctest.Wait()
			}
			for len(fs.steps) > 0 {
				<-fs.steps
				synctest.Wait()
			}
			if kernel.reads > test.mostReads || len(kernel.cached) > test.mostPages {
				t.Errorf("%s: %d values cost %d reads of %d pages", name, test.count, kernel.reads, len(kernel.cached))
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
