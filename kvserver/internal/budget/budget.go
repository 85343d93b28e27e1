// Package budget bounds the memory of responses.
//
// The size of a response is unknown until it is built. Responses therefore grow side by side while
// the budget has room. After that, one of them may exceed the budget. The others are discarded, wait
// in a queue, and are built one at a time. The total is at most the budget plus one response, and no
// response is discarded twice. A modest response passes the queue while that total has room for it.
// A part of the budget is left to small responses, so that large ones do not make them wait.
//
// A response that cannot be built again, such as that of a write, is charged without waiting.
package budget

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	// Free is the memory that a response may take outside the budget: what a client accepts without reading.
	Free = 64 << 10
	// A small response takes at most smallBytes, and one smallShare of the reserve.
	smallBytes, smallShare = 2 << 20, 4
	// One reserveShare of the budget is for small responses.
	reserveShare = 8
	// A modest response takes at most one modestShare of the budget.
	modestShare = 4
)

// Budget is the memory for the responses of a member.
type Budget struct {
	mu      sync.Mutex
	stats   Stats
	common  int64 // the size without the reserve
	turn    *Hold // may exceed the budget; nil if no such response is being built
	excess  *Hold // had the turn last
	queue   []*Hold
	owners  map[any]int // holds of shared memory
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
	return &Budget{stats: Stats{Size: size}, common: size - size/reserveShare, owners: map[any]int{}, sending: map[*Hold]struct{}{}}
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
	budget *Budget

	// The lock of the budget protects these.
	bytes    int64
	owner    any // of shared memory, or nil
	transfer transfer
	admitted chan struct{}
	drop     func()
	stop     func() bool // of ReleaseAfter
}

// Response is a response with its share. The server that sends it releases the share.
type Response struct {
	Message any
	// Shared has more fields of Message, encoded. Other responses use the same bytes. Only a message
	// of a stream has them, and then Hold may be nil.
	Shared []byte
	Hold   *Hold
}

// Hold returns an empty share.
func (b *Budget) Hold() *Hold { return &Hold{budget: b} }

// Charge returns the share of a complete response. If owner is not nil, all shares with that owner
// stand for the same memory, which returns with the last of them.
func (b *Budget) Charge(owner any, bytes int64) *Hold {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := &Hold{budget: b, bytes: bytes, owner: owner}
	b.beginTransfer(h)
	if owner != nil {
		if b.owners[owner]++; b.owners[owner] > 1 {
			return h
		}
	}
	b.stats.Used += bytes
	b.evictSlow()
	return h
}

// Grow adds bytes to the share. If it returns false, discard the response and call Wait.
func (h *Hold) Grow(bytes int64) bool {
	b := h.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	small := h.bytes+bytes <= min(smallBytes, b.stats.Size/reserveShare/smallShare)
	modest := h.bytes+bytes <= b.stats.Size/modestShare
	besideExcess := b.stats.Used + bytes
	if b.excess != nil && b.excess != h {
		besideExcess -= b.excess.bytes
	}
	switch {
	case b.turn == h:
	case small && besideExcess <= b.stats.Size:
	case modest && b.excess != nil && besideExcess <= b.common:
	case len(b.queue) > 0:
		return false
	case b.stats.Used+bytes <= b.common:
	case b.turnIsFree():
		b.turn, b.excess = h, h
	default:
		return false
	}
	h.bytes += bytes
	b.stats.Used += bytes
	return true
}

func (b *Budget) turnIsFree() bool { return b.turn == nil && b.stats.Used <= b.common }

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
			b.mu.Lock()
			if len(b.queue) > 0 && b.queue[0] == h {
				b.evictSlow()
			}
			b.mu.Unlock()
		}
	}
}

func (b *Budget) admit() {
	if len(b.queue) > 0 && b.turnIsFree() {
		b.turn, b.excess = b.queue[0], b.queue[0]
		b.queue = slices.Delete(b.queue, 0, 1)
		close(b.turn.admitted)
	}
}

// Built reports that the response is complete, so that the next one can be built.
func (h *Hold) Built() {
	b := h.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	b.beginTransfer(h)
	b.endTurn(h)
}

func (b *Budget) endTurn(h *Hold) {
	if b.turn == h {
		b.turn = nil
	}
	b.admit()
}

// OnStall sets the function that frees the response if its client is too slow for the others.
func (h *Hold) OnStall(drop func()) {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	h.drop = drop
}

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
	if b.owners[h.owner] > 1 {
		b.owners[h.owner]--
	} else {
		delete(b.owners, h.owner)
		b.stats.Used -= h.bytes
	}
	h.bytes, h.owner, h.drop = 0, nil, nil
	delete(b.sending, h)
	if i := slices.Index(b.queue, h); i >= 0 {
		b.queue = slices.Delete(b.queue, i, i+1)
	}
	b.endTurn(h)
}
