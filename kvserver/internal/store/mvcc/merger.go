package mvcc

import (
	"bytes"
	"context"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// A read asks for a merge if it has stepped over deadSteps removed records, beyond stepsPerResult for each one that it has
	// got. The range is mostly dead then, so the merge copies little.
	deadSteps, stepsPerResult = 1000, 4
	// mergePause is how many times as long as a merge has taken the next one waits.
	mergePause = 20
)

// merger drops removed records where reads keep stepping over them. Pebble keeps them, and a deletion for each, until
// it happens to merge their tables, which it may never do if little is written.
type merger struct {
	mu        sync.Mutex
	stop      context.CancelFunc
	ended     chan struct{} // of the merge that runs, or nil
	notBefore time.Time
	closed    bool
}

// NoteRead is called before an iterator is closed that has read from lower towards upper. The owner of the store calls it
// for its own keys. No result depends on it, and s may be nil.
func (s *Store) NoteRead(it *pebble.Iterator, lower, upper []byte) {
	if s == nil || s.readOnly {
		return
	}
	stats := it.Stats()
	results := stats.ForwardStepCount[pebble.InterfaceCall] + stats.ForwardSeekCount[pebble.InterfaceCall]
	if stats.ForwardStepCount[pebble.InternalIterCall] < deadSteps+stepsPerResult*results {
		return
	}
	if it.Valid() { // the read has ended early
		upper = it.Key()
	}
	s.startMerge(bytes.Clone(lower), bytes.Clone(upper))
}

// startMerge does nothing if it is too early. A later read asks again.
func (s *Store) startMerge(lower, upper []byte) {
	m := &s.merger
	m.mu.Lock()
	defer m.mu.Unlock()
	begun := time.Now()
	if m.closed || m.ended != nil || begun.Before(m.notBefore) {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	m.stop, m.ended = stop, make(chan struct{})
	go func() {
		defer stop()
		_ = s.db.Compact(ctx, lower, upper, false) // Pebble reports a failed merge to its listener, too
		s.points.clear()
		m.mu.Lock()
		defer m.mu.Unlock()
		close(m.ended)
		m.ended, m.notBefore = nil, time.Now().Add(mergePause*time.Since(begun))
	}()
}

// close returns when no merge uses the database any more. It returns false if that is stuck.
func (m *merger) close(stuck <-chan struct{}) bool {
	m.mu.Lock()
	m.closed = true
	stop, ended := m.stop, m.ended
	m.mu.Unlock()
	if ended == nil {
		return true
	}
	stop()
	select {
	case <-ended:
		return true
	case <-stuck:
		return false
	}
}
