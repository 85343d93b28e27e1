package mvcc

import (
	"bytes"
	"context"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
)

const (
	listRows  = 4096     // keys of a list that is kept at most
	listBytes = 16 << 20 // of all lists
	listsKept = 32
	// listsAsked is how many of the last ranges are remembered. A list is kept when its range is read
	// again soon.
	listsAsked = 64
	// largeCommit is how many changed keys are too many to update the lists with them.
	largeCommit = 20_000
)

// lists keeps the current keys of ranges that clients list again and again. Without it, a list has to
// pass by all old versions and deletions in its range, until they are compacted and merged.
//
// Store.Commit updates the lists and the head under one lock. A list is therefore always what the
// store has at its head.
type lists struct {
	mu    sync.RWMutex
	kept  []*list
	bytes int
	clock atomic.Int64 // counts the uses

	filling sync.Mutex // held while a range is read for a new list

	asking sync.Mutex
	asked  [listsAsked]askedRange
	next   int // of asked to be replaced
}

// interval is a range of keys. It has an end that is not part of it.
type interval struct{ start, end string }

func (i interval) contains(key string) bool { return key >= i.start && key < i.end }

// askedRange is a range that was read lately.
type askedRange struct {
	interval
	large bool // too large for a list
}

// list has the current keys of an interval.
type list struct {
	interval
	rows  []row // in the order of the keys
	bytes int
	used  atomic.Int64
	// since has what was written after the scan for a new list began; nil when the list is complete.
	since map[string][]byte
}

// row is an encoded record. It is never changed.
type row struct {
	key string
	raw []byte
}

func (r row) size() int { return len(r.key) + len(r.raw) + rowOverhead }

// keptRows returns the rows of a range at a revision, if they are kept.
func (v View) keptRows(key, end []byte, rev int64) (_ []row, ok bool) {
	s, w := v.store, v.writer
	if s == nil || isUnbounded(end) {
		return nil, false
	}
	if w == nil || rev <= w.begin.Current {
		return s.lists.find(key, end, rev, &s.head)
	}
	if rev != v.head.Current || w.ahead.begun() || len(w.written) > listRows { // written has only the newest versions, and not all
		return nil, false
	}
	own := list{interval: interval{string(key), string(end)}}
	if own.rows, ok = s.lists.find(key, end, w.begin.Current, &s.head); !ok {
		return nil, false
	}
	for changed, raw := range w.written {
		if own.contains(changed) {
			own.set(row{changed, raw})
		}
	}
	return own.rows, true
}

// find returns a copy of the rows of a range, if they are kept and the revision is that of the head.
func (l *lists) find(key, end []byte, rev int64, head *atomic.Pointer[Head]) (rows []row, ok bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if kept := l.having(key, end); kept != nil && head.Load().Current == rev {
		kept.used.Store(l.clock.Add(1))
		first, last := kept.place(string(key)), kept.place(string(end))
		return slices.Clone(kept.rows[first:max(first, last)]), true
	}
	return nil, false
}

// having returns a complete list that covers a range, or nil. The lock is held.
func (l *lists) having(key, end []byte) *list {
	for _, kept := range l.kept {
		if kept.since == nil && string(key) >= kept.start && string(end) <= kept.end {
			return kept
		}
	}
	return nil
}

// place is where a key is, or belongs.
func (l *list) place(key string) int {
	return sort.Search(len(l.rows), func(i int) bool { return l.rows[i].key >= key })
}

// worth remembers a range, and reports whether it is worth a list: it has none, was read before, and is not too
// large.
func (l *lists) worth(key, end []byte) bool {
	l.mu.RLock()
	kept := l.having(key, end)
	l.mu.RUnlock()
	if kept != nil {
		return false
	}
	l.asking.Lock()
	defer l.asking.Unlock()
	for _, asked := range l.asked[:] { // ranging over the array would copy it to the stack
		if asked.start == string(key) && asked.end == string(end) {
			return !asked.large
		}
	}
	l.asked[l.next] = askedRange{interval: interval{string(key), string(end)}}
	l.next = (l.next + 1) % listsAsked
	return false
}

// tooLarge remembers that a range is too large for a list.
func (l *lists) tooLarge(i interval) {
	l.asking.Lock()
	defer l.asking.Unlock()
	for at := range l.asked {
		l.asked[at].large = l.asked[at].large || l.asked[at].interval == i
	}
}

// begin adds a list that is not complete yet. The scan for it has to read at the returned head, or at
// a later one.
func (l *lists) begin(key, end []byte, head *atomic.Pointer[Head]) (*list, Head) {
	l.mu.Lock()
	defer l.mu.Unlock()
	added := &list{interval: interval{string(key), string(end)}, since: map[string][]byte{}}
	added.used.Store(l.clock.Add(1))
	if len(l.kept) == listsKept {
		l.dropOldest()
	}
	l.kept = append(l.kept, added)
	return added, *head.Load()
}

// complete gives a new list its rows, or drops it if there are none for it.
func (l *lists) complete(added *list, rows []row, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !slices.Contains(l.kept, added) {
		return
	}
	if !ok {
		l.drop(added)
		return
	}
	since := added.since
	added.rows, added.since = rows, nil
	for _, r := range rows {
		added.bytes += r.size()
	}
	l.bytes += added.bytes
	for key, raw := range since {
		l.set(added, row{key, raw})
	}
	l.trim()
}

// commit makes a head with its changes visible. If they are not complete, it drops all lists.
func (l *lists) commit(head *Head, published *atomic.Pointer[Head], written map[string][]byte, complete bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	published.Store(head)
	if !complete || len(written) > largeCommit {
		l.kept, l.bytes = nil, 0
	}
	if len(l.kept) == 0 {
		return
	}
	for key, raw := range written {
		var changed row
		for _, kept := range l.kept {
			if !kept.contains(key) {
				continue
			}
			if changed.key == "" {
				changed = row{key, bytes.Clone(raw)}
			}
			if kept.since != nil {
				kept.since[key] = changed.raw
			} else {
				l.set(kept, changed)
			}
		}
	}
	l.trim()
}

// set leaves lists alone that trim is going to drop.
func (l *lists) set(kept *list, changed row) {
	if len(kept.rows) <= listRows {
		l.bytes += kept.set(changed)
	}
}

// set changes one row; an empty one is a deletion. It returns by how many bytes the list has grown.
func (l *list) set(changed row) (added int) {
	at := l.place(changed.key)
	found := at < len(l.rows) && l.rows[at].key == changed.key
	if found {
		added -= l.rows[at].size()
	}
	switch {
	case len(changed.raw) == 0:
		if found {
			l.rows = slices.Delete(l.rows, at, at+1)
		}
	case found:
		l.rows[at] = changed
		added += changed.size()
	default:
		l.rows = slices.Insert(l.rows, at, changed)
		added += changed.size()
	}
	l.bytes += added
	return added
}

// trim drops lists that have become too large, and the oldest ones if there is no room for all.
func (l *lists) trim() {
	for _, kept := range slices.Backward(l.kept) {
		if len(kept.rows) > listRows {
			l.drop(kept)
		}
	}
	for l.bytes > listBytes {
		l.dropOldest()
	}
}

func (l *lists) drop(kept *list) {
	if i := slices.Index(l.kept, kept); i >= 0 {
		l.kept = slices.Delete(l.kept, i, i+1)
		l.bytes -= kept.bytes
	}
}

func (l *lists) dropOldest() {
	l.drop(slices.MinFunc(l.kept, func(a, b *list) int { return int(a.used.Load() - b.used.Load()) }))
}

// keepList reads a range for the lists.
func (s *Store) keepList(ctx context.Context, key, end []byte) {
	if !s.lists.filling.TryLock() { // hundreds of equal requests would each copy the range, outside the budget
		return
	}
	defer s.lists.filling.Unlock()
	added, head := s.lists.begin(key, end, &s.head)
	var rows []row
	size := 0
	err := s.view(s.reads, head).scan(ctx, key, end, head.Current, func(found version) (bool, error) {
		raw, err := found.raw()
		if err != nil {
			return false, err
		}
		rows = append(rows, row{string(found.key()), bytes.Clone(raw)})
		size += rows[len(rows)-1].size()
		return len(rows) <= listRows && size <= listBytes/2, nil
	})
	fits := len(rows) <= listRows && size <= listBytes/2
	if !fits {
		s.lists.tooLarge(added.interval)
	}
	s.lists.complete(added, rows, fits && err == nil && s.Head().Compacted == head.Compacted)
}
