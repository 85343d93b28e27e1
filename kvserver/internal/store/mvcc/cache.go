package mvcc

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// scanCache is about how much is cached in any case during a scan, in bytes.
const scanCache = 8 << 20

// blockCache is Pebble's cache. A scan of the whole store would fill it with blocks that are not read again.
type blockCache struct {
	cache *pebble.Cache
	most  int64 // bytes of blocks

	mu    sync.Mutex
	scans int
	end   func() // of the limit for the scans
}

func newBlockCache(opts Options) *blockCache {
	// Pebble counts the memtables as a part of the cache, and keeps a second one for reuse.
	return &blockCache{cache: pebble.NewCache(opts.CacheBytes), most: opts.CacheBytes - 2*int64(opts.MemTableBytes)}
}

// beginScan keeps the cache from growing until end is called. Each call can evict some blocks,
// so it is not for the short steps of a scan.
func (c *blockCache) beginScan() (end func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.scans++; c.scans == 1 {
		now := max(c.cache.Metrics().Size, scanCache)
		c.end = c.cache.Reserve(int(max(c.most-now, 0)))
	}
	return sync.OnceFunc(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.scans--; c.scans == 0 {
			c.end()
		}
	})
}
