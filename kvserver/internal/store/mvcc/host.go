package mvcc

import (
	"cmp"
	"math"
)

// sizedFor fills in the sizes that are not set, for a process that may use so many bytes of memory.
func (o Options) sizedFor(memory int64) Options {
	if memory == math.MaxInt64 { // unknown
		memory = 0
	}
	o.CacheBytes = cmp.Or(o.CacheBytes, min(max(memory/512, 64<<20), 512<<20))
	o.RecentBytes = cmp.Or(o.RecentBytes, min(max(memory/1024, 4<<20), 256<<20))
	o.RowCacheBytes = cmp.Or(o.RowCacheBytes, 16<<20)
	o.MemTableBytes = cmp.Or(o.MemTableBytes, 8<<20)
	return o
}

// mergesFor returns how many merges Pebble may run at once when it falls behind.
func mergesFor(processors int) int { return min(max(processors/4, 1), 4) }

// openFilesFor divides the limit of the process among two stores, because a check of the backup opens a second one.
func openFilesFor(limit int) int {
	const connections = 4000
	return min(max((limit-connections)/2, 1000), 16<<10)
}
