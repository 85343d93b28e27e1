package budget

import (
	"errors"
	"runtime/debug"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/hint"
)

// The errors of a transaction whose lists do not fit into the memory of the member.
var (
	ErrLists        = hint.Add(errors.New("etcdserver: the lists of this transaction need too much memory"), "read them one by one")
	ErrListsOfWrite = hint.Add(errors.New("etcdserver: the transaction was applied, but its lists need too much memory"),
		"read them one by one")
)

// ListsLimit is how many bytes the lists of one transaction may have beside the largest. They are in memory twice.
func ListsLimit() int64 { return min(Memory(), debug.SetMemoryLimit(-1)) / 4 }

// Lists adds up the lists of one transaction. One list is at most as large as the data, but a transaction can ask
// for the same keys many times.
type Lists struct {
	Limit          int64
	total, largest int64
}

// Add returns ErrLists above the limit.
func (l *Lists) Add(list *pb.RangeResponse) error {
	const numbers = 16 // bytes, about; the exact size takes as long as the encoding
	size := int64(0)
	for _, kv := range list.GetKvs() {
		size += int64(len(kv.GetKey()) + len(kv.GetValue()) + numbers)
	}
	l.total, l.largest = l.total+size, max(l.largest, size)
	return l.Err()
}

// Err returns ErrLists if Add has.
func (l *Lists) Err() error {
	if l.total-l.largest > l.Limit {
		return ErrLists
	}
	return nil
}
