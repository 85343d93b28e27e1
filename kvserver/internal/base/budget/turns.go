package budget

import (
	"context"
	"slices"
	"time"
)

// turns lets the reads of one class be built one at a time outside the shares.
type turns struct {
	building *Hold    // has the turn; nil if nobody has it
	excess   *Hold    // had the turn last, and belongs to no share
	waiting  []*share // those with a queue; the next one is first
}

// Wait empties the hold and waits for its turn, or until ctx ends. It releases the hold after an error.
func (h *Hold) Wait(ctx context.Context) error {
	b := h.budget
	b.mu.Lock()
	b.empty(h)
	h.admitted = make(chan struct{})
	b.enqueue(h)
	b.admit()
	b.mu.Unlock()
	ticker := time.NewTicker(patience / 10)
	defer ticker.Stop()
	for {
		b.mu.Lock()
		if queue := h.share().queue; len(queue) > 0 && queue[0] == h {
			b.evictSlow(h.waitsForMemory)
		}
		b.mu.Unlock()
		select {
		case <-h.admitted:
			return nil
		case <-ctx.Done():
			h.Release()
			return ctx.Err()
		case <-ticker.C:
		}
	}
}

// waitsForMemory is false for a read that only waits until another one is built.
func (h *Hold) waitsForMemory() bool { return h.budget.classes[h.class].building == nil }

func (b *Budget) enqueue(h *Hold) {
	share, turns := h.share(), &b.classes[h.class]
	if share.queue = append(share.queue, h); len(share.queue) == 1 {
		// It passes the connection that had the last turn, or it would wait for two responses of that one.
		at := len(turns.waiting)
		if at > 0 && turns.excess != nil && turns.waiting[at-1] == turns.excess.share() {
			at--
		}
		turns.waiting = slices.Insert(turns.waiting, at, share)
	}
	b.stats.Waiting++
}

func (b *Budget) dequeue(h *Hold) {
	own, turns := h.share(), &b.classes[h.class]
	at := slices.Index(own.queue, h)
	if at < 0 {
		return
	}
	if own.queue = slices.Delete(own.queue, at, at+1); len(own.queue) == 0 {
		turns.waiting = slices.DeleteFunc(turns.waiting, func(s *share) bool { return s == own })
	}
	b.stats.Waiting--
}

// admit gives each free turn to the next connection that may take it.
func (b *Budget) admit() {
	for i := range b.classes {
		turns := &b.classes[i]
		h := b.next(turns)
		if h == nil {
			continue
		}
		own := h.share()
		b.dequeue(h)
		if at := slices.Index(turns.waiting, own); at >= 0 {
			turns.waiting = append(slices.Delete(turns.waiting, at, at+1), own)
		}
		b.giveTurn(h)
		close(h.admitted)
	}
}

// next returns the read that gets the turn now, or nil. Stalled connections come last.
func (b *Budget) next(turns *turns) (last *Hold) {
	for _, share := range turns.waiting {
		switch h := share.queue[0]; {
		case !b.mayTakeTurn(h):
		case !h.conn.stalled:
			return h
		case last == nil:
			last = h
		}
	}
	return last
}

// mayTakeTurn reports whether the turn is free, and the connection of a read is within its share.
func (b *Budget) mayTakeTurn(h *Hold) bool {
	turns := &b.classes[h.class]
	if turns.building != nil {
		return false
	}
	// The bytes of the read would leave its share, and those of the last turn would enter theirs.
	own, freed := h.share().bytes-h.bytes, h.bytes
	if last := turns.excess; last != nil {
		if freed -= last.bytes; !fits(last.bytes, b.unshared()+b.spare(h.class)+freed) {
			return false
		}
		if last.conn == h.conn {
			own += last.bytes
		}
	}
	if h.conn.stalled { // one response at a time is enough to see whether the client reads again
		return own == 0
	}
	return fits(own, b.free(h.class)+freed)
}

func (b *Budget) giveTurn(h *Hold) {
	turns := &b.classes[h.class]
	if last := turns.excess; last != nil {
		last.share().bytes += last.bytes
		b.shared += last.bytes
	}
	h.share().bytes -= h.bytes
	b.shared -= h.bytes
	turns.building, turns.excess = h, h
}
