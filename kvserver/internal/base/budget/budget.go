// Package budget bounds the memory of responses, and divides it among the connections of the clients.
//
// The size of a response is unknown until it is built. Responses therefore grow side by side while the
// share of their connection has room. After that, one of them may exceed the budget. The others are
// discarded and wait, and the connections take turns to build one each. The total is at most the budget
// plus one response. Small responses have shares and turns of their own, so that they pass large ones.
//
// A response that cannot be built again, such as that of a write, is charged without waiting.
package budget

import (
	"context"
	"sync"
)

const (
	// Free is the memory that a response may take outside the budget: what a client accepts without reading.
	Free = 64 << 10
	// A small response takes at most smallBytes, which has room for the largest value by default, and one smallPart of the budget.
	smallBytes, smallPart = 1600 << 10, 32
)

// Budget is the memory for the responses of a member.
type Budget struct {
	smallLimit int64

	mu          sync.Mutex
	stats       Stats
	shared      int64 // the sum of all shares
	charged     int64 // the bytes of the responses that do not wait
	classes     [2]turns
	connections map[any]*connection
	owners      map[any]int // holds of shared memory
	sending     map[*Hold]struct{}
	receivers   map[string]*Receiver
}

// Stats is the state of a budget.
type Stats struct {
	Size, Used int64 // bytes
	Waiting    int64 // reads
	Stalled    int64 // responses that have lost their memory, since the start
}

// New returns a budget of a positive size in bytes.
func New(size int64) *Budget {
	return &Budget{
		smallLimit: min(smallBytes, size/smallPart), stats: Stats{Size: size},
		connections: map[any]*connection{}, owners: map[any]int{}, sending: map[*Hold]struct{}{}, receivers: map[string]*Receiver{},
	}
}

// Stats returns the current state.
func (b *Budget) Stats() Stats {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.stats
}

// Hold is the memory of one response. It must be released.
type Hold struct {
	budget   *Budget
	conn     *connection
	receiver *Receiver // may be nil

	// The lock of the budget protects these.
	class    class
	bytes    int64
	owner    any // of shared memory, or nil
	released bool
	transfer transfer
	admitted chan struct{}
	drop     func()
	stop     func() bool // of ReleaseAfter
}

// Response is a response with its hold. The server that sends it releases the hold.
type Response struct {
	Message any
	// Shared has more fields of Message, encoded. Other responses use the same bytes. Only a message
	// of a stream has them, and then Hold may be nil.
	Shared []byte
	Hold   *Hold
}

// Hold returns an empty hold for a read. All reads of a connection must name it by an equal value; see Connection.
func (b *Budget) Hold(conn any) *Hold {
	b.mu.Lock()
	defer b.mu.Unlock()
	return &Hold{budget: b, conn: b.join(conn), class: small}
}

// HoldPart is Hold for a part of a response that is known to be large.
func (b *Budget) HoldPart(conn any) *Hold {
	h := b.Hold(conn)
	h.class = large
	return h
}

// Charge returns the hold of a complete response. If owner is not nil, all holds with that owner
// stand for the same memory, which returns with the last of them.
func (b *Budget) Charge(conn, owner any, bytes int64) *Hold {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := &Hold{budget: b, conn: b.join(conn), class: charge, owner: owner}
	b.beginTransfer(h)
	if owner != nil {
		if b.owners[owner]++; b.owners[owner] > 1 {
			h.bytes = bytes
			return h
		}
	}
	b.add(h, bytes)
	b.evictSlow(func() bool { return b.stats.Used > b.stats.Size })
	return h
}

// add changes the size of a hold, and of the sums that it belongs to.
func (b *Budget) add(h *Hold, bytes int64) {
	h.bytes += bytes
	b.stats.Used += bytes
	switch {
	case h.class == charge:
		b.charged += bytes
	case b.classes[h.class].excess != h:
		h.share().bytes += bytes
		b.shared += bytes
	}
}

// Grow adds bytes to the hold. If it returns false, discard the response and call Wait.
// That happens at most twice: while the response is small, and when it has become large.
func (h *Hold) Grow(bytes int64) bool {
	b := h.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if h.receiver != nil {
		bytes *= receiverFactor
	}
	if h.class == small && h.bytes+bytes > b.smallLimit {
		bytes += h.bytes
		b.empty(h)
		h.class = large
		defer b.admit()
	}
	switch share := h.share(); {
	case b.classes[h.class].building == h:
	case len(share.queue) > 0:
		return false
	case b.hasRoom(h, bytes):
	case b.mayTakeTurn(h):
		b.giveTurn(h)
	default:
		return false
	}
	b.add(h, bytes)
	return true
}

// Built reports that the response is complete, so that the next one can be built.
func (h *Hold) Built() {
	b := h.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	b.beginTransfer(h)
	if turns := &b.classes[h.class]; turns.building == h {
		turns.building = nil
		b.admit()
	}
}

// OnStall sets the function that frees the response if its client is too slow for the others.
func (h *Hold) OnStall(drop func()) {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	h.drop = drop
}

// Release returns the memory to the budget. It may be called again.
func (h *Hold) Release() {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	h.budget.release(h)
}

// ReleaseAfter releases the hold at the latest when ctx ends.
func (h *Hold) ReleaseAfter(ctx context.Context) {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	h.stop = context.AfterFunc(ctx, h.Release)
}

func (b *Budget) release(h *Hold) {
	if h.stop != nil {
		h.stop()
	}
	if h.released {
		return
	}
	if b.owners[h.owner] > 1 {
		b.owners[h.owner]--
		h.bytes = 0 // the other holds keep the memory
	} else {
		delete(b.owners, h.owner)
	}
	b.empty(h)
	h.released, h.owner, h.drop = true, nil, nil
	delete(b.sending, h)
	b.leave(h.conn)
	b.admit()
}

// empty takes the bytes of a hold, its turn, and its place in a queue.
func (b *Budget) empty(h *Hold) {
	b.add(h, -h.bytes)
	if h.class == charge {
		return
	}
	b.dequeue(h)
	if turns := &b.classes[h.class]; turns.excess == h {
		turns.building, turns.excess = nil, nil
	}
}
