package mvcc

import (
	"bytes"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// recorder collects the events of what a Writer does.
type recorder struct {
	events        []*mvccpb.Event
	lazy, dropped bool          // see Writer.RecordLazily
	recent        *recentValues // set if lazy
}

// limit drops the events of a step that has become too large, if that is allowed.
func (r *recorder) limit() {
	if r != nil && r.lazy {
		r.events, r.dropped = nil, true
	}
}

// wantsRow reports whether a written row is kept in memory for the next event of its key.
func (r *recorder) wantsRow(raw []byte) bool { return r != nil && (!r.lazy || len(raw) < blobValue) }

// put records a put over previous, which is empty when there is none, and has no key
// when only its numbers are known.
func (r *recorder) put(record, previous Record) {
	if r.dropped {
		return
	}
	e := &mvccpb.Event{Type: mvccpb.Event_PUT, Kv: record.KeyValue()}
	switch {
	case IsCreate(e):
	case previous.Key != nil:
		e.PrevKv = r.before(record.ModRevision, previous)
	case r.lazy:
		e.PrevKv = r.recent.get(record.Key, previous.ModRevision)
	}
	r.events = append(r.events, e)
}

// remove records the deletion of previous at revision rev. If lazy, a large one may lack its value.
func (r *recorder) remove(rev int64, previous Record, size int) {
	if r.dropped {
		return
	}
	e := deleteEvent(bytes.Clone(previous.Key), rev)
	if !r.lazy || size < blobValue {
		e.PrevKv = r.before(rev, previous)
	} else {
		e.PrevKv = r.recent.get(previous.Key, previous.ModRevision)
	}
	r.events = append(r.events, e)
}

// before is the version of a key at the revision before rev. That is previous,
// unless the same transaction wrote it.
func (r *recorder) before(rev int64, previous Record) *mvccpb.KeyValue {
	if previous.ModRevision < rev {
		return previous.KeyValue()
	}
	var first *mvccpb.KeyValue
	for i := len(r.events) - 1; i >= 0 && r.events[i].Kv.ModRevision == rev; i-- {
		if bytes.Equal(r.events[i].Kv.Key, previous.Key) {
			first = r.events[i].PrevKv
		}
	}
	return first
}
