package mvcc

import (
	"context"
	"reflect"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage"
	"github.com/cockroachdb/pebble/v2/sstable/blob"
	"github.com/cockroachdb/pebble/v2/sstable/block"
)

const (
	// poolBuffers is what one iterator needs: a block for each of the five blob files that it keeps open, and a compressed one.
	poolBuffers = 6
	// idlePools is how many pools wait for the next scan, unless they have held a block of more than largestPooled bytes.
	idlePools, largestPooled = 4, 64 << 10
)

// listValues keeps the large values of scans out of Pebble's cache until they are read a second time. A list that is larger than
// the cache would evict all other blocks, and its own before their next use. It would also allocate each block twice, which
// with the upkeep of the cache costs more than reading and decompressing it.
type listValues struct {
	most int64 // bytes of the blocks in one of the two sets

	mu           sync.Mutex
	newer, older map[blockID]struct{} // that scans have read
	bytes        int64                // of the blocks in newer
	idle         []*block.BufferPool
}

type blockID struct{ file, offset uint64 }

// readLately reports whether the cache could still have a block if the last scan had put it there.
func (l *listValues) readLately(id blockID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, newer := l.newer[id]
	_, older := l.older[id]
	return newer || older
}

func (l *listValues) noteRead(id blockID, bytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.newer == nil || l.bytes >= l.most {
		l.older, l.newer, l.bytes = l.newer, make(map[blockID]struct{}, len(l.newer)), 0
	}
	l.newer[id] = struct{}{}
	l.bytes += int64(bytes)
}

func (l *listValues) takePool() (pool *block.BufferPool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.idle); n > 0 {
		pool, l.idle = l.idle[n-1], l.idle[:n-1]
		return pool
	}
	pool = new(block.BufferPool)
	pool.Init(poolBuffers)
	return pool
}

func (l *listValues) keepPool(pool *block.BufferPool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.idle) == idlePools {
		return false
	}
	l.idle = append(l.idle, pool)
	return true
}

// close frees the buffers, which are outside Go's heap in a build with cgo.
func (l *listValues) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, pool := range l.idle {
		pool.Release()
	}
	l.idle = nil
}

// scanBuffers has the blocks of one iterator that stay out of the cache. The next values overwrite them.
type scanBuffers struct {
	values  *listValues
	pool    *block.BufferPool // nil until the first value of a blob file
	largest int
}

// attach is called before a value is read. b may be nil.
//
// Pebble reads into a pool for its own merges, but has no such option for an iterator. The only way in is a private field of the
// iterator's fetcher. If a later Pebble lacks it, the values go through the cache, and TestListAllocatesNoValues fails.
func (b *scanBuffers) attach(it *pebble.Iterator) {
	if b == nil || b.pool != nil {
		return
	}
	value := it.LazyValue()
	if value.Fetcher == nil { // it is in a memtable
		return
	}
	fetcher, ok := value.Fetcher.Fetcher.(*blob.ValueFetcher)
	if !ok {
		return
	}
	field := reflect.ValueOf(fetcher).Elem().FieldByName("readerProvider")
	if !field.IsValid() || field.Type() != reflect.TypeFor[blob.ReaderProvider]() {
		return
	}
	provider := (*blob.ReaderProvider)(field.Addr().UnsafePointer())
	b.pool, *provider = b.values.takePool(), newPooledFiles(b, (*provider).GetValueReader)
}

// release is called after the iterator is closed. b may be nil.
func (b *scanBuffers) release() {
	if b != nil && b.pool != nil && (b.largest > largestPooled || !b.values.keepPool(b.pool)) {
		b.pool.Release()
	}
}

// pooledFiles is a blob.ReaderProvider. N is the number of a file, whose type Pebble does not export.
type pooledFiles[N ~uint64] struct {
	buffers *scanBuffers
	open    func(context.Context, N) (blob.ValueReader, func(), error)
}

func newPooledFiles[N ~uint64](b *scanBuffers, open func(context.Context, N) (blob.ValueReader, func(), error)) pooledFiles[N] {
	return pooledFiles[N]{b, open}
}

// GetValueReader implements blob.ReaderProvider.
func (p pooledFiles[N]) GetValueReader(ctx context.Context, number N) (blob.ValueReader, func(), error) {
	file, release, err := p.open(ctx, number)
	if err != nil {
		return nil, nil, err
	}
	return &pooledFile{ValueReader: file, buffers: p.buffers, number: uint64(number)}, release, nil
}

// pooledFile leaves the index of its file to the cache: a list returns to each file again and again.
type pooledFile struct {
	blob.ValueReader
	buffers *scanBuffers
	number  uint64
}

// ReadValueBlock implements blob.ValueReader. With a pool, too, Pebble takes a block from the cache if it is there.
func (f *pooledFile) ReadValueBlock(
	ctx context.Context, env block.ReadEnv, file objstorage.ReadHandle, at block.Handle,
) (block.BufferHandle, error) {
	b, id := f.buffers, blockID{f.number, at.Offset}
	if b.values.readLately(id) {
		return f.ValueReader.ReadValueBlock(ctx, env, file, at)
	}
	env.BufferPool = b.pool
	read, err := f.ValueReader.ReadValueBlock(ctx, env, file, at)
	if err == nil {
		b.largest = max(b.largest, len(read.BlockData()))
		b.values.noteRead(id, len(read.BlockData()))
	}
	return read, err
}
