package mvcc

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"sync"
)

var castagnoliJoiner = sync.OnceValue(func() *crcJoiner { return newCRCJoiner(crc32.Castagnoli) })

// hasher hashes changes in the form in which etcd stores them: in a bucket
// named "key", under their revision, as encoded KeyValues (etcd's
// server/storage/mvcc/revision.go and hash.go). It joins their sums, and reads no value.
type hasher struct {
	view    *PinnedView
	portion int // see findReplaced
	sum     uint32

	history  *historyReader
	sums     *sumReader
	replaced *replaced
	spans    *spans
	deletion []byte
}

func newHasher(v *PinnedView) *hasher {
	return &hasher{view: v, portion: replacedPortion, sum: crc32.Checksum([]byte("key"), castagnoli)}
}

// addHistory adds, in the order in which they were made, the changes after the
// compacted revision and up to rev, and of the older ones those that still give
// a key its value at keptAt.
func (h *hasher) addHistory(ctx context.Context, rev, keptAt int64) (err error) {
	if h.replaced, err = h.view.findReplaced(ctx, keptAt, h.portion); err != nil {
		return err
	}
	if h.sums, err = h.view.openSums(ctx); err != nil {
		return err
	}
	defer func() { err = h.sums.close(err) }()
	if h.history, err = h.view.openHistory(ctx, 1, rev); err != nil {
		return err
	}
	defer func() { err = h.view.closeHistory(h.history, err) }()
	h.spans = &spans{compacted: h.view.head.Compacted, keptAt: keptAt}
	// Marks count places from the beginning of the history.
	if h.view.hashed != nil && len(h.replaced.marks) == 0 {
		if err := h.reuse(ctx, h.view.hashed, rev); err != nil {
			return err
		}
	}
	if err := h.scanTo(newestAt(rev)); err != nil {
		return err
	}
	for _, s := range h.spans.all {
		h.sum = castagnoliJoiner().join(h.sum, s.sum, s.size)
	}
	h.view.store.hashed.Store(h.spans)
	return nil
}

// reuse takes the spans of an earlier hash that are still right, and computes those between them.
func (h *hasher) reuse(ctx context.Context, earlier *spans, rev int64) error {
	stale, err := earlier.stale(ctx, h.view, rev, h.spans.keptAt)
	if err != nil || len(stale) == 0 {
		return err
	}
	limits := h.view.store.spanLimits
	h.spans.all, h.spans.refreshFrom = make([]span, 0, len(stale)+1), earlier.refreshFrom
	for range limits.refreshed + len(stale)/refreshRounds {
		h.spans.refreshFrom = (h.spans.refreshFrom + 1) % len(stale)
		stale[h.spans.refreshFrom] = true
	}
	for i := range stale {
		if stale[i] {
			continue
		}
		if i > 0 && stale[i-1] {
			if err := h.scanTo(earlier.all[i-1].last); err != nil {
				return err
			}
		}
		h.spans.add(earlier.all[i], limits.records)
	}
	return nil
}

// scanTo computes the spans from the last one up to a revision.
func (h *hasher) scanTo(last Revision) error {
	var after Revision
	if n := len(h.spans.all); n > 0 {
		after = h.spans.all[n-1].last
	}
	if compareRevisions(after, last) >= 0 {
		return nil
	}
	h.history.between(after.next(), last)
	most, place := h.view.store.spanLimits.records, -1
	var open span
	err := h.history.each(func(c historyRecord) error {
		place++
		if c.rev.Main <= h.spans.compacted && (c.kind == kindTombstone || h.replaced.has(place, c)) {
			return nil
		}
		if open.records >= most || open.size >= spanBytes {
			h.spans.add(open, most)
			open = span{}
		}
		open.last, open.records = c.rev, open.records+1
		return h.add(&open, c)
	})
	open.last = last
	h.spans.add(open, most)
	return err
}

// add continues the sum of a span with a change.
func (h *hasher) add(to *span, c historyRecord) error {
	if c.kind == kindTombstone {
		h.deletion = appendBytes(append(appendHashedRevision(h.deletion[:0], c.rev), 't'), fieldKey, c.key)
		to.sum, to.size = crc32.Update(to.sum, castagnoli, h.deletion), to.size+uint32(len(h.deletion))
		return nil
	}
	put, err := h.sums.of(c)
	size := hashedRevisionLen + put.size
	to.sum, to.size = castagnoliJoiner().join(to.sum, put.sum, size), to.size+size
	return err
}

// SumChanges continues a CRC-32C with what Changes has, in the form in which etcd stores it. It reads no value.
func (v *PinnedView) SumChanges(ctx context.Context, sum uint32) (_ uint32, err error) {
	h, all := newHasher(v), span{sum: sum}
	if h.sums, err = v.openSums(ctx); err != nil {
		return 0, err
	}
	v.forClient = true
	err = v.eachKept(ctx, func(c historyRecord) error { return h.add(&all, c) })
	return all.sum, h.sums.close(err)
}

const hashedRevisionLen = 8 + 1 + 8

func appendHashedRevision(b []byte, rev Revision) []byte {
	b = append(binary.BigEndian.AppendUint64(b, uint64(rev.Main)), '_')
	return binary.BigEndian.AppendUint64(b, uint64(rev.Sub))
}
