package mvcc

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"sort"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// CheckRevision tells whether rev can be read: 0 always, otherwise it must lie
// between the compacted and the current revision.
//
// This is how etcd checks the ranges inside a transaction. A negative revision
// counts as compacted once anything was compacted, although a range outside a
// transaction takes it for the current one.
func (v View) CheckRevision(rev int64) error {
	switch {
	case rev == 0:
		return nil
	case rev > v.head.Current:
		return ErrFutureRev
	case rev < v.head.Compacted:
		return ErrCompacted
	}
	return nil
}

// Range answers r as etcd does; the header has the revision only.
//
// A revision of zero or below is the current one. Count is the number of keys
// in the interval at that revision, whatever the limit and the filters. Sort
// order and target must be valid.
func (v View) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	return v.rangeInto(ctx, r, nil)
}

// rangeInto is Range. If encoded is not nil, it gets the keys, unless they have to be sorted or filtered.
func (v View) rangeInto(ctx context.Context, r *pb.RangeRequest, encoded Fields) (*pb.RangeResponse, error) {
	rev, err := v.resolve(r.Revision)
	if err != nil {
		return nil, err
	}
	answer := rangeAnswer{request: r, meter: meterOf(ctx), records: recordReader{ctx: ctx, reader: v.reader, keysOnly: r.KeysOnly}}
	if encoded != nil && canEncode(r) {
		answer.encoded = encoded
		encoded.Reset()
	}
	count, err := v.collect(ctx, rev, &answer)
	if err = answer.records.close(err); err != nil {
		return nil, err
	}
	resp := &pb.RangeResponse{
		Header: &pb.ResponseHeader{Revision: v.head.Current}, Kvs: answer.kvs, Count: count.count, More: r.Limit > 0 && answer.taken > r.Limit,
	}
	sortKeyValues(r, resp.Kvs)
	if resp.More && answer.encoded == nil {
		resp.Kvs = resp.Kvs[:r.Limit]
	}
	for _, kv := range resp.Kvs {
		if r.KeysOnly {
			kv.Value = nil
		} else if kv.Value == nil && readsValuesLast(r) {
			if err := v.addValue(ctx, kv, rev); err != nil {
				return nil, err
			}
		}
	}
	v.learn(ctx, r, count)
	return resp, nil
}

// collect walks the range, and counts it.
func (v View) collect(ctx context.Context, rev int64, answer *rangeAnswer) (counted, error) {
	r := answer.request
	count, take, mayAsk := counted{start: r.Key, end: r.RangeEnd, rev: rev}, takeLimit(r), v.store != nil
	from := r.Key
	if v.mayHalve(answer) {
		rest, done, err := v.collectInHalves(ctx, rev, answer)
		if from, count.count = rest, answer.taken; err != nil || done {
			return count, err
		}
	}
	err := v.walk(ctx, from, r.RangeEnd, rev, func(found version) (bool, error) {
		count.count++
		if !r.CountOnly && answer.taken < take {
			return true, answer.add(found)
		}
		if !mayAsk || found.it == nil { // a kept list is counted in no time
			return true, nil
		}
		// The rest is only counted. Ask once.
		known, ok, err := v.countFrom(ctx, v.store.counts.knownFor(r, &v.store.tally), r.Key, r.RangeEnd, rev)
		if mayAsk = false; ok {
			count = known
		}
		return !ok, err
	})
	return count, err
}

// addValue completes a key that was chosen by its numbers.
func (v View) addValue(ctx context.Context, kv *mvccpb.KeyValue, rev int64) error {
	return v.visit(ctx, kv.Key, nil, rev, func(r Record) (bool, error) {
		if err := meterOf(ctx).Collect(2 * len(r.Value)); err != nil || len(r.Value) == 0 {
			return false, err
		}
		kv.Value = bytes.Clone(r.Value)
		return false, nil
	})
}

// learn prepares the shortcuts for the next read of a range.
func (v View) learn(ctx context.Context, r *pb.RangeRequest, count counted) {
	s := v.store
	if s == nil || len(r.RangeEnd) == 0 || s.Head().Compacted != v.head.Compacted { // after a compaction, versions may have been missing
		return
	}
	if v.writer == nil { // its changes may never be committed
		s.counts.remember(count)
	}
	if r.Revision <= 0 && !isUnbounded(r.RangeEnd) && count.count <= listRows && s.lists.worth(r.Key, r.RangeEnd) {
		s.keepList(ctx, r.Key, r.RangeEnd)
	}
}

// rangeAnswer has the keys of a range that pass its filters, in their order.
type rangeAnswer struct {
	request *pb.RangeRequest
	meter   Meter
	records recordReader
	taken   int64
	encoded Fields // has the keys in place of kvs, unless it is nil
	kvs     []*mvccpb.KeyValue
	unused  []mvccpb.KeyValue // they are allocated together
}

func (a *rangeAnswer) add(found version) error {
	r := a.request
	if a.encoded != nil {
		if r.Limit > 0 && a.taken >= r.Limit { // it only shows that there are more
			a.taken++
			return nil
		}
		raw, err := a.records.of(found)
		if err != nil {
			return err
		}
		return a.addEncoded(raw)
	}
	whole := r.SortTarget == pb.RangeRequest_VALUE || !r.KeysOnly && !readsValuesLast(r)
	record, err := a.records.decode(found, whole && !hasFilters(r))
	if err != nil || isFiltered(r, record) {
		return err
	}
	if whole && hasFilters(r) && found.size() >= blobValue {
		if record, err = a.records.decode(found, true); err != nil {
			return err
		}
	}
	if r.KeysOnly && !whole {
		record.Value = nil
	}
	if err := a.meter.Collect(decodedSize(record)); err != nil {
		return err
	}
	if len(a.unused) == 0 {
		a.unused = make([]mvccpb.KeyValue, min(1+len(a.kvs), 256))
	}
	record.copyTo(&a.unused[0])
	a.kvs, a.unused = append(a.kvs, &a.unused[0]), a.unused[1:]
	a.taken++
	return nil
}

func (a *rangeAnswer) addEncoded(raw []byte) error {
	if err := a.meter.Collect(len(raw)); err != nil {
		return err
	}
	a.encoded.Add(fieldKvs, raw)
	a.taken++
	return nil
}

// readsValuesLast reports whether only the sorting shows which keys are in the response, and it needs no value.
func readsValuesLast(r *pb.RangeRequest) bool {
	return r.Limit > 0 && r.Limit < math.MaxInt64 && takeLimit(r) == math.MaxInt64 && r.SortTarget != pb.RangeRequest_VALUE
}

// resolve returns the revision that a range at rev reads.
func (v View) resolve(rev int64) (int64, error) {
	if rev <= 0 {
		rev = v.head.Current
	}
	switch {
	case rev > v.head.Current:
		return 0, ErrFutureRev
	case rev < v.head.Compacted:
		return 0, ErrCompacted
	}
	return rev, nil
}

// takeLimit is how many records have to be collected: one more than the limit,
// to know whether there are more, and all of them when what is left after
// sorting is not known beforehand.
func takeLimit(r *pb.RangeRequest) int64 {
	// etcd takes order NONE for key order here, whatever the target: such a
	// list is cut first and sorted afterwards, unless it has filters.
	unsorted := r.SortOrder == pb.RangeRequest_NONE && !hasFilters(r) || isKeyOrder(r)
	if r.Limit <= 0 || r.Limit == math.MaxInt64 || !unsorted {
		return math.MaxInt64
	}
	return r.Limit + 1
}

func isKeyOrder(r *pb.RangeRequest) bool {
	return r.SortTarget == pb.RangeRequest_KEY && r.SortOrder != pb.RangeRequest_DESCEND
}

func hasFilters(r *pb.RangeRequest) bool {
	return r.MinModRevision != 0 || r.MaxModRevision != 0 || r.MinCreateRevision != 0 || r.MaxCreateRevision != 0
}

func isFiltered(r *pb.RangeRequest, record Record) bool {
	return r.MaxModRevision != 0 && record.ModRevision > r.MaxModRevision ||
		r.MinModRevision != 0 && record.ModRevision < r.MinModRevision ||
		r.MaxCreateRevision != 0 && record.CreateRevision > r.MaxCreateRevision ||
		r.MinCreateRevision != 0 && record.CreateRevision < r.MinCreateRevision
}

// sortKeyValues sorts what was collected in key order. A target other than the
// key with order NONE sorts ascending.
//
// sort.Sort is not stable; it is used because etcd uses it, so that equal
// elements come out in the same order here.
func sortKeyValues(r *pb.RangeRequest, kvs []*mvccpb.KeyValue) {
	if isKeyOrder(r) {
		return
	}
	var compare func(a, b *mvccpb.KeyValue) int
	switch r.SortTarget {
	case pb.RangeRequest_KEY:
		compare = func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Key, b.Key) }
	case pb.RangeRequest_VERSION:
		compare = func(a, b *mvccpb.KeyValue) int { return cmp.Compare(a.Version, b.Version) }
	case pb.RangeRequest_CREATE:
		compare = func(a, b *mvccpb.KeyValue) int { return cmp.Compare(a.CreateRevision, b.CreateRevision) }
	case pb.RangeRequest_MOD:
		compare = func(a, b *mvccpb.KeyValue) int { return cmp.Compare(a.ModRevision, b.ModRevision) }
	case pb.RangeRequest_VALUE:
		compare = func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Value, b.Value) }
	default:
		return
	}
	var order sort.Interface = byCompare{kvs: kvs, compare: compare}
	if r.SortOrder == pb.RangeRequest_DESCEND {
		order = sort.Reverse(order)
	}
	sort.Sort(order)
}

type byCompare struct {
	kvs     []*mvccpb.KeyValue
	compare func(a, b *mvccpb.KeyValue) int
}

func (s byCompare) Len() int           { return len(s.kvs) }
func (s byCompare) Less(i, j int) bool { return s.compare(s.kvs[i], s.kvs[j]) < 0 }
func (s byCompare) Swap(i, j int)      { s.kvs[i], s.kvs[j] = s.kvs[j], s.kvs[i] }
