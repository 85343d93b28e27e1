package budget

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/hint"
)

// The errors of a transaction whose lists do not fit into the memory of the member.
var (
	ErrLists        = hint.Add(errors.New("etcdserver: the lists of this transaction need too much memory"), "read them one by one")
	ErrListsOfWrite = hint.Add(errors.New("etcdserver: the transaction was applied, but its lists need too much memory"),
		"read them one by one")
)

// ListsLimit is the memory that the lists of one transaction may take beside the largest.
func ListsLimit() int64 { return Heap() / 4 }

// Lists adds up the lists of one transaction. One list is at most as large as the data, but a transaction can ask
// for the same keys many times.
type Lists struct {
	Limit          int64
	total, largest int64
}

// Add returns ErrLists above the limit.
func (l *Lists) Add(list *pb.RangeResponse) error {
	size := int64(MemoryOf(list))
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
