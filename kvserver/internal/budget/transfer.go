package budget

import (
	"cmp"
	"slices"
	"time"
)

// While others need its memory, a client may receive nothing for patience. After that time it must
// also have a speed at which the whole response takes at most longestTransfer.
const patience, longestTransfer = 10 * time.Second, 30 * time.Second

// transfer is the way of a response to its client.
type transfer struct {
	began, progress time.Time
	size, sent      int64
}

func (t transfer) slow(now time.Time) bool {
	took := now.Sub(t.began)
	return now.Sub(t.progress) >= patience || took >= patience && float64(t.size)*took.Seconds() > float64(t.sent)*longestTransfer.Seconds()
}

func (b *Budget) beginTransfer(h *Hold) {
	now := time.Now()
	h.transfer, b.sending[h] = transfer{began: now, progress: now}, struct{}{}
}

// Sending reports the size of the encoded response. Unless the share has an owner, only those bytes
// are left in memory, and they are freed as they are sent.
func (h *Hold) Sending(size int) {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	now := time.Now()
	h.transfer = transfer{began: now, progress: now, size: int64(size)}
	h.shrink()
}

// Sent reports progress after Sending. The last byte releases the share.
func (h *Hold) Sent(bytes int) {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	h.transfer.sent += int64(bytes)
	h.transfer.progress = time.Now()
	h.shrink()
}

func (h *Hold) shrink() {
	switch b, unsent := h.budget, h.transfer.size-h.transfer.sent; {
	case unsent <= 0:
		b.release(h)
	case h.owner == nil && unsent < h.bytes:
		b.stats.Used -= h.bytes - unsent
		h.bytes = unsent
		b.admit()
	}
}

// evictSlow takes the shares of slow clients, the largest first, while the budget is exceeded.
func (b *Budget) evictSlow() {
	var slow []*Hold
	now := time.Now()
	for h := range b.sending {
		if h.transfer.slow(now) {
			slow = append(slow, h)
		}
	}
	slices.SortFunc(slow, func(x, y *Hold) int { return cmp.Compare(y.bytes, x.bytes) })
	for _, h := range slow {
		if b.stats.Used <= b.common {
			return
		}
		if h.drop != nil {
			go h.drop() // it takes the lock of a connection, whose holder may wait for the budget
		}
		b.stats.Stalled++
		b.release(h)
	}
}
