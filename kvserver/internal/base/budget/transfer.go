package budget

import (
	"cmp"
	"slices"
	"time"
)

// While others need the memory of a response, its connection may receive nothing for patience. After that time it
// must also have a speed at which that response alone would take at most longestTransfer.
const patience, longestTransfer = 10 * time.Second, 30 * time.Second

// transfer is the way of a response to its client.
type transfer struct {
	began, progress time.Time
	size, sent      int64 // the size is 0 while the response waits for an earlier one of its stream
	sentBefore      int64 // on the connection
}

// isSlow judges by the connection, because each of many responses gets only a part of its speed.
func (h *Hold) isSlow(now time.Time) bool {
	t, c := h.transfer, h.conn
	took := now.Sub(t.began)
	switch {
	case took < patience:
		return false
	case now.Sub(c.progress) >= patience:
		return true
	case t.size > 0 && now.Sub(t.progress) >= longestTransfer: // the client reads only its other streams
		return true
	}
	speed := float64(c.sent-t.sentBefore) / took.Seconds()
	return float64(t.size) > speed*longestTransfer.Seconds()
}

func (b *Budget) beginTransfer(h *Hold) {
	h.restartTransfer(0)
	b.sending[h] = struct{}{}
}

func (h *Hold) restartTransfer(size int) {
	now := time.Now()
	h.transfer = transfer{began: now, progress: now, size: int64(size), sentBefore: h.conn.sent}
}

// Sending reports the size of the encoded response. Unless the hold has an owner, only those bytes
// are left in memory, and they are freed as they are sent.
func (h *Hold) Sending(size int) {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	h.restartTransfer(size)
	h.shrink()
}

// Sent reports progress after Sending. The last byte releases the hold.
func (h *Hold) Sent(bytes int) {
	h.budget.mu.Lock()
	defer h.budget.mu.Unlock()
	t, c, now := &h.transfer, h.conn, time.Now()
	t.sent, t.progress = t.sent+int64(bytes), now
	c.sent, c.progress = c.sent+int64(bytes), now
	if t.sent >= t.size {
		c.stalled = false
	}
	h.shrink()
}

func (h *Hold) shrink() {
	switch b, unsent := h.budget, h.transfer.size-h.transfer.sent; {
	case unsent <= 0:
		b.release(h)
	case h.owner == nil && unsent < h.bytes:
		b.add(h, unsent-h.bytes)
		b.admit()
	}
}

// evictSlow takes the responses of slow clients, the largest first, while their memory is needed.
func (b *Budget) evictSlow(needed func() bool) {
	if !needed() {
		return
	}
	var slow []*Hold
	now := time.Now()
	for h := range b.sending {
		if h.isSlow(now) {
			slow = append(slow, h)
		}
	}
	slices.SortFunc(slow, func(x, y *Hold) int { return cmp.Compare(y.bytes, x.bytes) })
	for _, h := range slow {
		if !needed() {
			return
		}
		if h.drop != nil {
			go h.drop() // it takes the lock of a connection, whose holder may wait for the budget
		}
		b.stats.Stalled++
		h.conn.stalled = true
		b.release(h)
	}
}
