package watch

import (
	"context"
	"errors"
	"slices"
	"sort"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"muster/kvserver/internal/store/mvcc"
)

const (
	// scanRevisions is how far one scan of the history goes: other cohorts wait for it.
	scanRevisions = 10_000
	// batchRevisions is how many revisions one response has at most, etcd's number.
	batchRevisions = 1000
	// A topic is busy if one scan finds more than busyKeys for it, or one busyShare of StreamBytes.
	busyKeys, busyShare = 256, 4
)

// cohort is the watchers that catch up by the same scan of the history.
type cohort struct {
	registry *Registry
	topics   []*topic
	// These need another scan. The advanced ones had no events in this one.
	unserved, advanced []*watcher

	began              time.Time
	current, compacted int64 // revisions at that time
}

// catchUp serves the first watcher, and the others that need the same part of the history.
func (c *cohort) catchUp() {
	r := c.registry
	c.began, c.current, c.compacted = time.Now(), r.source.Revision(), r.source.CompactedRevision()
	for _, t := range c.topics {
		t.parts.prune(c.compacted)
	}
	if c.unserved = slices.DeleteFunc(c.unserved, c.serveWithoutScan); len(c.unserved) == 0 {
		return
	}
	first := c.unserved[0]
	read := span{first.next, first.next + scanRevisions - 1, c.compacted}
	first.topic.parts.shorten(&read)
	found, err := c.scan(&read)
	if errors.Is(err, mvcc.ErrCompacted) {
		return // the next cohort knows the compaction
	}
	c.unserved = slices.DeleteFunc(c.unserved, func(w *watcher) bool {
		switch b := found[w.topic]; {
		case err != nil:
			c.locked(w, func(s *Stream) { s.fail(err) })
		case b != nil && (w == first || read.has(w.next)):
			c.serve(w, b, read.last)
		default:
			return false
		}
		return true
	})
}

// locked calls fn with both mutexes held, unless the watcher is gone.
func (c *cohort) locked(w *watcher, fn func(*Stream)) {
	c.registry.mu.Lock()
	defer c.registry.mu.Unlock()
	w.stream.mu.Lock()
	defer w.stream.mu.Unlock()
	if !w.gone {
		fn(w.stream)
	}
}

func (c *cohort) serveWithoutScan(w *watcher) bool {
	if w.next < c.compacted {
		c.locked(w, func(s *Stream) {
			c.registry.leave(w)
			s.say(Response{WatchID: w.ID, Canceled: true, CompactRevision: c.compacted})
		})
		return true
	}
	if w.stream.postpone(w) {
		return true
	}
	b, last := w.topic.parts.find(w.next)
	if b != nil {
		c.serve(w, b, last)
	}
	return b != nil
}

// scan reads the beginning of a span, and shortens the span to that. A topic that proves to be busy
// is left out, unless it is the only one.
func (c *cohort) scan(read *span) (_ map[*topic]*batch, err error) {
	r, g, matches := c.registry, newGroup(), map[*topic]*match{}
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	query := mvcc.EventQuery{From: read.from, To: read.last}
	for _, w := range c.unserved {
		if read.has(w.next) && matches[w.topic] == nil {
			w.topic.widen(&query, len(matches) == 0)
			matches[w.topic] = g.add(w.topic)
			query.PrevKV = query.PrevKV || w.PrevKV
		}
	}
	isBusy := func(m *match) bool { return m.keys > busyKeys || m.size > r.streamBytes/busyShare }
	alone := len(matches) == 1
	query.Match = func(key []byte) (wanted bool) {
		g.each(key, func(m *match) {
			if m.keys++; !alone && !m.paused && isBusy(m) {
				m.paused, m.topic.busy = true, true
				if delete(matches, m.topic); len(matches) == 0 {
					cancel()
				}
			}
			wanted = wanted || !m.paused
		})
		return wanted
	}
	revisions, size := 0, 0
	read.last, err = r.history.Events(ctx, query, func(_ int64, events []*mvccpb.Event) (bool, error) {
		g.match(events)
		revisions++
		size += eventsSize(events)
		return revisions < batchRevisions && size < r.streamBytes, nil
	})
	if err != nil && len(matches) > 0 {
		return nil, err
	}
	found := make(map[*topic]*batch, len(matches))
	for t, m := range matches {
		wasBusy := t.busy
		t.busy = isBusy(m)
		if found[t] = m.take(); t.busy || wasBusy {
			t.parts.keep(*read, found[t], &r.scanner.room)
		}
	}
	return found, nil
}

// serve gives a watcher its events up to the last revision.
func (c *cohort) serve(w *watcher, b *batch, last int64) {
	events := b.events[sort.Search(len(b.events), func(i int) bool { return b.events[i].Kv.ModRevision >= w.next }):]
	c.locked(w, func(s *Stream) {
		if len(events) > 0 {
			next := w.item(max(c.current, last), b, w.behind)
			next.Events, w.active = events, true
			b.shared.Store(w.topic.watchers > 1)
			s.queue.push(next)
			s.queue.load(next, b.size)
			signal(s.wake)
		}
		if last >= c.current {
			w.behind = c.began
		}
		switch w.next = max(w.next, last+1); {
		case w.next > c.registry.dispatched:
			c.registry.sync(w)
		case len(events) > 0:
			s.lagging = append(s.lagging, w)
		default:
			c.advanced = append(c.advanced, w)
		}
	})
}
