package mvcc

import (
	"bytes"
	"context"
	"runtime"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// A list of many keys without their values is sent only when it is complete, and its time is that of Pebble's steps. A second
// processor therefore reads half of it. One list at a time does so, which bounds the processors and the memory outside the budget.
const (
	// halvesIntervals is how many full intervals of the tally are halved at once.
	halvesIntervals = 8
	// halfBytes is how many bytes of keys the second half may have. What it leaves is read next.
	halfBytes = 1 << 20
)

// mayHalve reports whether the request is a list of all keys of a range, without their values.
func (v View) mayHalve(answer *rangeAnswer) bool {
	r := answer.request
	return answer.encoded != nil && r.KeysOnly && !r.CountOnly && r.Limit <= 0 && len(r.RangeEnd) > 0 && runtime.GOMAXPROCS(0) > 1
}

// collectInHalves adds the keys of a range for as long as enough of them are left. Unless it is done, it returns the next key.
func (v View) collectInHalves(ctx context.Context, rev int64, answer *rangeAnswer) (rest []byte, done bool, _ error) {
	rest, end := answer.request.Key, answer.request.RangeEnd
	for {
		middle, stop := v.store.tally.halve(rest, end)
		if middle == nil || !v.store.halving.TryLock() {
			return rest, false, nil
		}
		next, err := v.collectHalves(ctx, rev, answer, rest, &pb.RangeRequest{Key: middle, RangeEnd: stop, Revision: rev, KeysOnly: true})
		v.store.halving.Unlock()
		switch {
		case err != nil || next == nil && bytes.Equal(stop, end):
			return nil, true, err
		case next == nil:
			rest = stop
		default:
			rest = next
		}
	}
}

// collectHalves adds the keys from start up to the second half, and then those of that half. It returns the first one that is left.
func (v View) collectHalves(ctx context.Context, rev int64, answer *rangeAnswer, start []byte, second *pb.RangeRequest) ([]byte, error) {
	// A Meter is for one goroutine, so it counts these keys when they are added.
	beside, cancel := context.WithCancel(context.WithValue(ctx, MeterKey{}, unmetered{}))
	defer cancel()
	var records heldRecords
	var chunk Chunk
	read := make(chan error, 1)
	go func() {
		var err error
		chunk, err = v.chunk(beside, second, halfBytes, &records)
		read <- err
	}()
	err := v.walk(ctx, start, second.Key, rev, func(found version) (bool, error) { return true, answer.add(found) })
	if err != nil {
		cancel()
		<-read //nolint:errcheck // it was cancelled, and the store may be closed after this read
		return nil, err
	}
	if err := <-read; err != nil {
		return nil, err
	}
	return chunk.Next, records.each(answer.addEncoded)
}

// heldRecords is Fields that are added to a response later.
type heldRecords struct{ parts [][]byte }

// Reset implements Fields.
func (h *heldRecords) Reset() { h.parts = nil }

// Add implements Fields.
func (h *heldRecords) Add(_ protowire.Number, record []byte) {
	const partBytes = 32 << 10 // one growing buffer would be copied again and again
	last, size := len(h.parts)-1, protowire.SizeBytes(len(record))
	if last < 0 || cap(h.parts[last])-len(h.parts[last]) < size {
		h.parts, last = append(h.parts, make([]byte, 0, max(size, partBytes))), last+1
	}
	h.parts[last] = protowire.AppendBytes(h.parts[last], record)
}

func (h *heldRecords) each(fn func(record []byte) error) error {
	for _, part := range h.parts {
		for len(part) > 0 {
			record, n := protowire.ConsumeBytes(part)
			if err := fn(record); err != nil {
				return err
			}
			part = part[n:]
		}
	}
	return nil
}

// halve divides the beginning of [start, end), up to stop, into two parts with about as many keys. middle is nil if the
// range may have too few for that.
func (t *tally) halve(start, end []byte) (middle, stop []byte) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if len(t.intervals) == 0 {
		return nil, nil
	}
	first := max(0, t.of(string(start)))
	last, keys := first, t.intervals[first].keys
	for stop = end; last+1 < len(t.intervals) && (isUnbounded(end) || bytes.Compare(t.end(last), end) < 0); {
		if keys >= halvesIntervals*t.split {
			stop = t.end(last)
			break
		}
		last++
		keys += t.intervals[last].keys
	}
	if keys-t.intervals[first].keys-t.intervals[last].keys < t.split { // little of those two may be in the range
		return nil, nil
	}
	at, before := first+1, t.intervals[first].keys
	for ; at < last && 2*before+t.intervals[at].keys < keys; at++ {
		before += t.intervals[at].keys
	}
	return t.intervals[at].start, stop
}
