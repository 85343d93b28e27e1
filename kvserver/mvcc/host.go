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

// openFilesFor leaves most of the limit of the process to connections, and to the store of a snapshot or of a check of the backup.
func openFilesFor(limit int) int { return min(max(limit/4, 1000), 16<<10) }
