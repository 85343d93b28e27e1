package raftlog

import (
	"os"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// leastFree is the disk space that a backlog leaves free at least. The log grows further until
// the next snapshot.
const leastFree = 1 << 30

// Backlog keeps entries that raft no longer needs, and that the continuous backup lacks.
type Backlog struct {
	// Dir is the directory of the log, and Limit its size at which the backlog is given up. Set
	// both before the first write.
	Dir   string
	Limit uint64
	// From is the first entry to keep.
	From atomic.Uint64
}

// deletable returns up to which entry a range is deleted. A range with the newest entry has
// entries of a deposed leader, or precedes a received snapshot, and is always deleted.
func (l *Log) deletable(first, last uint64) uint64 {
	if newest, err := l.LastIndex(); err != nil || last >= newest {
		return last
	}
	needed := l.Needed.Load()
	if l.keeps.Store(needed > 0 && needed <= last); l.keeps.Load() {
		last = needed - 1
	}
	from := l.Backlog.From.Load()
	if l.Backlog.Limit == 0 || from > last || !l.Backlog.fits() {
		return last
	}
	return max(from, first) - 1
}

// KeepsForOthers reports whether the log is longer because of Needed.
func (l *Log) KeepsForOthers() bool { return l.Needed.Load() > 0 && l.keeps.Load() }

func (b *Backlog) fits() bool {
	files, err := os.ReadDir(b.Dir)
	if err != nil {
		return false
	}
	var size uint64
	for _, file := range files {
		if info, err := file.Info(); err == nil {
			size += uint64(info.Size())
		}
	}
	usage, err := vfs.Default.GetDiskUsage(b.Dir)
	return err == nil && size < b.Limit && usage.AvailBytes > leastFree
}
