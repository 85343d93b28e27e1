package watch

import (
	"slices"
	"sync"
	"sync/atomic"
)

// scanner forms cohorts from the watchers of all streams that want the next part of the history.
// Topics take turns, and each is in one cohort at most.
type scanner struct {
	registry *Registry
	room     atomic.Int64 // bytes; see parts.keep

	mu    sync.Mutex
	idle  int      // goroutines that may still be started
	queue []*topic // have waiting watchers, and are in no cohort
}

func (s *scanner) submit(watchers []*watcher) {
	if len(watchers) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.enqueue(watchers)
	s.start()
}

func (s *scanner) enqueue(watchers []*watcher) {
	for _, w := range watchers {
		t := w.topic
		if t.waiting = append(t.waiting, w); len(t.waiting) == 1 && !t.scanning {
			s.queue = append(s.queue, t)
		}
	}
}

func (s *scanner) start() {
	if s.idle > 0 && len(s.queue) > 0 {
		s.idle--
		go s.work()
	}
}

func (s *scanner) work() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.queue) > 0 && !s.registry.isClosed() {
		c := s.next()
		s.start()
		s.mu.Unlock()
		c.catchUp()
		s.mu.Lock()
		for _, t := range c.topics {
			if t.scanning = false; len(t.waiting) > 0 {
				s.queue = append(s.queue, t)
			}
		}
		s.enqueue(c.unserved)
		s.enqueue(c.advanced)
	}
	s.idle++
}

// next takes the first topic alone if it is busy, and otherwise all that are not.
func (s *scanner) next() *cohort {
	c, first := &cohort{registry: s.registry}, s.queue[0]
	s.queue = slices.DeleteFunc(s.queue, func(t *topic) bool {
		if t != first && (first.busy || t.busy) {
			return false
		}
		c.topics, c.unserved = append(c.topics, t), append(c.unserved, t.waiting...)
		t.waiting, t.scanning = nil, true
		return true
	})
	return c
}
