package v2tree

import (
	"errors"

	"go.etcd.io/etcd/server/v3/etcdserver/api/v2error"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v2store"
)

// Counter is one of the statistics of writes. On disk: do not reorder.
type Counter int

// The counter of an operation is followed by the counter of its failures.
const (
	SetSuccess Counter = iota
	SetFail
	DeleteSuccess
	DeleteFail
	CreateSuccess
	CreateFail
	UpdateSuccess
	UpdateFail
	CompareAndSwapSuccess
	CompareAndSwapFail
	CompareAndDeleteSuccess
	CompareAndDeleteFail
	ExpireCount
	counters
)

// count counts an operation, or its failure if err is not nil.
func (w *Writer) count(operation Counter, err error) {
	if _, ok := errors.AsType[*v2error.Error](err); ok {
		operation++
	}
	w.head.Counts[operation]++
}

// Stats returns the statistics of all writes.
func (t *Tree) Stats() v2store.Stats {
	c := t.head.GetCounts()
	return v2store.Stats{
		SetSuccess: c[SetSuccess], SetFail: c[SetFail],
		DeleteSuccess: c[DeleteSuccess], DeleteFail: c[DeleteFail],
		CreateSuccess: c[CreateSuccess], CreateFail: c[CreateFail],
		UpdateSuccess: c[UpdateSuccess], UpdateFail: c[UpdateFail],
		CompareAndSwapSuccess: c[CompareAndSwapSuccess], CompareAndSwapFail: c[CompareAndSwapFail],
		CompareAndDeleteSuccess: c[CompareAndDeleteSuccess], CompareAndDeleteFail: c[CompareAndDeleteFail],
		ExpireCount: c[ExpireCount],
	}
}
