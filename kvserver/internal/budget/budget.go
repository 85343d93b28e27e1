// Package budget bounds the memory of large responses.
//
// The size of a response is unknown until it is built. Responses therefore grow side by side while
// the budget has room. After that, one of them may exceed the budget. The others are discarded, wait
// in a queue, and are built one at a time. The total is at most the budget plus one response, and no
// response is discarded twice.
package budget

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// patience is how long a client may receive nothing of its response while other reads wait.
const patience = 10 * time.Second

// Budget is the memory for the large responses of a member.
type Budget struct {
	mu      sync.Mutex
	stats   Stats
	turn    *Hold // may exceed the budget; nil if no such response is being built
	queue   []*Hold
	sending map[*Hold]struct{}
}

// Stats is the state of a budget.
type Stats struct {
	Size, Used int64 // bytes
	Waiting    int64 // reads
	Stalled    int64 // responses that have lost their share, since the start
}

// New returns a budget of a positive size in bytes.
func New(size int64) *Budget {
	return &Budget{stats: Stats{Size: size}, sending: map[*Hold]struct{}{}}
}

// Stats returns the current state.
func (b *Budget) Stats() Stats {
	b.mu.Lock()
	defer b.mu.Unlock()
	stats := b.stats
	stats.Waiting = int64(len(b.queue))
	return stats
}

// Hold is the share of one response. It must be released.
type Hold struct {
	budget   *Budget
	progress atomic.Pointer[time.Time]

	// The lock of the budget protects these.
	bytes    int64
	admitted chan struct{}
	drop     func()
	stop     func() bool // of ReleaseAfter
}

// Response is a response with its share. The server that sends it releases the share.
type Response struct {
	Message any
	Hold    *Hold
}

// Hold returns an empty share.
func (b *Budget) Hold() *Hold { return &Hold{budget: b} }

// Grow adds bytes to the share. If it returns false, discard the response and call Wait.
func (h *Hold) Grow(bytes int64) bool {
	b := h.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.turn == h:
	case len(b.queue) > 0:
		return false
	case b.stats.Used+bytes <= b.stats.Size:
	case b.turnIsFree():
		b.turn = h
	default:
		return false
	}
	h.bytes += bytes
	b.stats.Used += bytes
	return true
}

func (b *Budget) turnIsFree() bool { return b.turn == nil && b.stats.Used <= b.stats.Size }

// Wait empties the share and waits until it may grow without a limit, or until ctx ends.
func (h *Hold) Wait(ctx context.Context) error {
	h.Release()
	b := h.budget
	b.mu.Lock()
	h.admitted = make(chan struct{})
	b.queue = append(b.queue, h)
	b.admit()
	b.mu.Unlock()
	ticker := time.NewTicker(patience / 10)
	defer ticker.Stop()
	for {
		select {
		case <-h.admitted:
			return nil
		case <-ctx.Done():
			h.Release()
			return ctx.Err()
		case <-ticker.C:
			for _, drop := range b.releaseStalled(h) {
				drop()
			}
		}
	}
}

func (b *Budget) admit() {
	if len(b.queue) > 0 && b.turnIsFree() {
		b.turn = b.queue[0]
		b.queue = slices.Delete(b.queue, 0, 1)
		close(b.turn.admitted)
	}
}

// releaseStalled takes the shares of clients that have stopped reading, if waiter is the next read.
// It returns the functions that free their responses.
func (b *Budget) releaseStalled(waiter *Hold) (drops []func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.queue) == 0 || b.queue[0] != waiter {
		return nil
	}
	for h := range b.sending {
		if time.Since(*h.progress.Load()) < patience {
			continue
		}
		if h.drop != nil {
			drops = append(drops, h.drop)
		}
		b.stats.Stalled++
		b.release(h)
	}
	return drops
}

// Built reports that the response is complete, so that the next one can be built.
func (h *Hold) Built() {
	h.Progress()
	b := h.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sending[h] = struct{}{}
	b.endTurn(h)
}

func (b *Budget) endTurn(h *Hold) {
	if b.turn == h {
		b.turn = nil
	}
	b.admit()
}

// OnStall sets the function that frees the response if its client stops reading while others wait.
func (h *Hold) OnStall(drop func()) {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	h.drop = drop
}

// Progress reports that a part of the response was sent.
func (h *Hold) Progress() { h.progress.Store(new(time.Now())) }

// Release returns the share to the budget. It may be called again.
func (h *Hold) Release() {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	h.budget.release(h)
}

// ReleaseAfter releases the share at the latest when ctx ends.
func (h *Hold) ReleaseAfter(ctx context.Context) {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	h.stop = context.AfterFunc(ctx, h.Release)
}

func (b *Budget) release(h *Hold) {
	if h.stop != nil {
		h.stop()
	}
	b.stats.Used -= h.bytes
	h.bytes = 0
	delete(b.sending, h)
	if i := slices.Index(b.queue, h); i >= 0 {
		b.queue = slices.Delete(b.queue, i, i+1)
	}
	b.endTurn(h)
}
