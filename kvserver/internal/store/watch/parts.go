package watch

import (
	"runtime"
	"slices"
	"sync/atomic"
	"time"
	"weak"
)

// partLife is how long the result of a scan waits for more watchers.
const partLife = 2 * time.Second

// span is the revisions that a scan has read.
type span struct {
	from, last int64
	// compacted is the compacted revision then. A compaction takes previous versions from events.
	compacted int64
}

func (s span) has(rev int64) bool { return s.from <= rev && rev <= s.last }

// parts are the results of the scans for a topic. They last while a stream or keep holds them.
type parts []part

type part struct {
	span
	batch weak.Pointer[batch]
}

func (p *parts) prune(compacted int64) {
	*p = slices.DeleteFunc(*p, func(each part) bool { return each.compacted != compacted || each.batch.Value() == nil })
}

// find returns nil if no part has the revision.
func (p parts) find(rev int64) (_ *batch, last int64) {
	for _, each := range p {
		if each.has(rev) {
			return each.batch.Value(), each.last
		}
	}
	return nil, 0
}

// shorten ends a span before the next part.
func (p parts) shorten(s *span) {
	for _, each := range p {
		if each.from > s.from {
			s.last = min(s.last, each.from-1)
		}
	}
}

// keep adds a part, and holds it for partLife if there is room.
func (p *parts) keep(s span, b *batch, room *atomic.Int64) {
	*p = append(*p, part{s, weak.Make(b)})
	size := int64(b.size)
	if room.Add(-size) < 0 {
		room.Add(size)
		return
	}
	time.AfterFunc(partLife, func() {
		room.Add(size)
		runtime.KeepAlive(b)
	})
}
