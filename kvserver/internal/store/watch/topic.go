package watch

import (
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/pkg/v3/adt"

	"muster/kvserver/internal/store/mvcc"
)

// selector is the part of a request that decides which events a watcher gets.
type selector struct {
	key, end                string // as in Request, but key is not empty
	prevKV, noPut, noDelete bool
}

func selectorOf(r Request) selector {
	return selector{string(smallestIfEmpty(r.Key)), string(r.End), r.PrevKV, r.NoPut, r.NoDelete}
}

func (s *selector) single() bool { return s.end == "" }

func (s *selector) interval() adt.Interval {
	if end := []byte(s.end); !isUnbounded(end) {
		return adt.NewBytesAffineInterval([]byte(s.key), end)
	}
	return adt.NewBytesAffineInterval([]byte(s.key), nil)
}

// widen makes the bounds of a query include the keys.
func (s *selector) widen(q *mvcc.EventQuery, first bool) {
	end := s.end
	if s.single() {
		end = s.key + "\x00"
	} else if isUnbounded([]byte(end)) {
		end = ""
	}
	if first || s.key < string(q.Key) {
		q.Key = []byte(s.key)
	}
	if first || end == "" || len(q.End) > 0 && end > string(q.End) {
		q.End = []byte(end)
	}
}

func (s *selector) drops(e *mvccpb.Event) bool {
	return e.Type == mvccpb.Event_PUT && s.noPut || e.Type == mvccpb.Event_DELETE && s.noDelete
}

// topic is the watchers with one selector.
type topic struct {
	selector

	// The mutex of the registry guards these.
	watchers int
	synced   map[*watcher]struct{}

	// The mutex of the scanner guards these.
	waiting  []*watcher
	scanning bool

	// These belong to the cohort that scans for the topic.
	busy  bool // has so many events that other topics must not wait for its scans
	parts parts
}
