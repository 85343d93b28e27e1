package mvcc

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// prefetchStep is the most that Linux reads for one call, with the default settings of a disk.
	prefetchStep = 128 << 10
	// prefetchDepth is how many steps the disk gets at once. An fsync of the log can wait behind them.
	prefetchDepth = 4

	// A scan begins with scanReads reads, each at most scanGap behind the one before. A file remembers scansPerFile.
	scanReads, scanGap, scansPerFile = 3, 32 << 10, 4
	// A scan is read ahead by at most mostAhead, and all files together by one aheadShare of the memory.
	// Less than leastAhead saves too few reads.
	leastAhead, mostAhead, aheadShare = 16 << 10, 1 << 20, 8

	// A file is read whole when denseReads of the last denseAmong reads of values have gone to it within denseWindow, and to no scan.
	denseReads, denseAmong, denseWindow = 16, 48, time.Second
	// denseLargest leaves out the files of merges, whose values are from all revisions.
	denseLargest = 32 << 20
)

// prefetching has the kernel read blob files in large pieces when many of their values are needed, and
// leaves single values alone. The file of a flush has the values of consecutive revisions, in the order of
// their keys. So a list goes forward through all files at once, and a scan of the history jumps about in
// one file after the other. Pebble recognizes neither, and would wait for the disk once for each value.
type prefetching struct {
	vfs.FS
	memory int64
	steps  chan struct{} // has an element for each step that runs in the background
	files  atomic.Int64  // that are open
	reads  atomic.Int64
}

func newPrefetching(fs vfs.FS, memory int64) *prefetching {
	return &prefetching{FS: fs, memory: memory, steps: make(chan struct{}, prefetchDepth)}
}

// Open implements vfs.FS.
func (fs *prefetching) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := fs.FS.Open(name, opts...)
	if err != nil || !strings.HasSuffix(name, ".blob") {
		return file, err
	}
	if info, err := file.Stat(); err == nil {
		fs.files.Add(1)
		return &blobFile{File: file, fs: fs, size: info.Size()}, nil
	}
	return file, nil
}

// Unwrap implements vfs.FS.
func (fs *prefetching) Unwrap() vfs.FS { return fs.FS }

// ahead is how far a scan may be read ahead. With more, the kernel would evict pages before their use.
func (fs *prefetching) ahead() int64 {
	return min(mostAhead, fs.memory/aheadShare/max(1, fs.files.Load()))
}

type blobFile struct {
	vfs.File
	fs   *prefetching
	size int64

	fetching sync.RWMutex // shared by the steps; Close waits for them
	closed   bool

	mu    sync.Mutex
	scans [scansPerFile]blobScan
	dense denseCount
}

// blobScan is a sequence of reads that go forward through a file.
type blobScan struct {
	reads           int
	last            int64 // the number of its last read among those of all files
	begin, end      int64 // of what it has read
	fetched, wanted int64 // the ends of what the kernel was asked for, and of what it should be
	hasWorker       bool
}

// denseCount counts the reads of a file that belong to no scan.
type denseCount struct {
	reads      int
	first      int64 // the number of the first one
	since      time.Time
	quietUntil time.Time // the file was just read whole
}

// ReadAt implements vfs.File.
func (f *blobFile) ReadAt(p []byte, offset int64) (int, error) {
	from, to := f.plan(offset, offset+int64(len(p)))
	for ; from < to; from += prefetchDepth * prefetchStep {
		f.fetch(from, min(to, from+prefetchDepth*prefetchStep))
	}
	return f.File.ReadAt(p, offset)
}

// plan counts a read, and returns what has to be fetched before it.
func (f *blobFile) plan(offset, end int64) (from, to int64) {
	number, ahead := f.fs.reads.Add(1), f.fs.ahead()
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.scanAt(offset)
	s.reads, s.last, s.end = s.reads+1, number, end
	if s.reads < scanReads {
		if f.size <= denseLargest && f.dense.reached(number) {
			return 0, f.size
		}
		return 0, 0
	}
	if ahead < leastAhead {
		return 0, 0
	}
	step := min(prefetchStep, ahead)
	if end > s.fetched { // the scan is faster than the disk, and must not fall back to single values
		from, to = max(offset, s.fetched), min(f.size, max(end, offset+step))
		s.fetched = to
	}
	// A short scan wastes little, because it is read ahead by at most twice what it has read so far.
	s.wanted = end + min(ahead, 2*(end-s.begin))
	if !s.hasWorker && f.wantsStep(s, step) {
		s.hasWorker = true
		go f.readAhead(s, step)
	}
	return from, to
}

// scanAt returns the scan that a read continues, or a new one in place of the one that has rested longest.
func (f *blobFile) scanAt(offset int64) *blobScan {
	oldest := &f.scans[0]
	for i := range f.scans {
		s := &f.scans[i]
		// Values that Pebble has cached leave a wider gap.
		if s.reads > 0 && offset >= s.end && offset <= max(s.end+scanGap, s.fetched) {
			return s
		}
		if s.last < oldest.last {
			oldest = s
		}
	}
	*oldest = blobScan{begin: offset, hasWorker: oldest.hasWorker}
	return oldest
}

func (f *blobFile) wantsStep(s *blobScan, step int64) bool {
	return s.fetched < f.size && s.fetched+step <= s.wanted
}

// readAhead fetches what a scan wants. The scans of all files take turns.
func (f *blobFile) readAhead(s *blobScan, step int64) {
	for more := true; more; {
		f.fs.steps <- struct{}{}
		f.mu.Lock()
		from := s.fetched
		if more = f.wantsStep(s, step); more {
			s.fetched = min(f.size, from+step)
		}
		to := s.fetched
		s.hasWorker = more
		f.mu.Unlock()
		f.fetch(from, to)
		<-f.fs.steps
	}
}

// fetch returns when a part of the file is in the cache of the kernel. It is only advice: the read of a value reports errors.
func (f *blobFile) fetch(from, to int64) {
	f.fetching.RLock()
	defer f.fetching.RUnlock()
	if f.closed || from >= to {
		return
	}
	for at := from; at < to; at += prefetchStep {
		_ = f.Prefetch(at, min(prefetchStep, to-at))
	}
	var last [1]byte
	_, _ = f.File.ReadAt(last[:], to-1)
}

// reached counts a read. It returns true at most once in a window.
func (d *denseCount) reached(number int64) bool {
	now := time.Now()
	if now.Before(d.quietUntil) {
		return false
	}
	if d.reads == 0 || number-d.first >= denseAmong || now.Sub(d.since) > denseWindow {
		*d = denseCount{first: number, since: now}
	}
	if d.reads++; d.reads < denseReads {
		return false
	}
	*d = denseCount{quietUntil: now.Add(denseWindow)}
	return true
}

// Close implements vfs.File.
func (f *blobFile) Close() error {
	f.fetching.Lock()
	defer f.fetching.Unlock()
	if !f.closed {
		f.fs.files.Add(-1)
	}
	f.closed = true
	return f.File.Close()
}
