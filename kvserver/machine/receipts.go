package machine

import (
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

const (
	// keptReceipts covers the time in which a member finds out that it is slow.
	keptReceipts = 1 << 13
	// receiptOps bounds the memory of the response to a transaction.
	receiptOps = 4
)

// receipt is the response to a request that no caller of this member has waited for.
type receipt struct {
	id, index uint64
	response  proto.Message
}

type receipts struct {
	mu   sync.Mutex
	ring []receipt
	next int
}

func (r *receipts) add(applied []receipt) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, each := range applied {
		if len(r.ring) < keptReceipts {
			r.ring = append(r.ring, each)
			continue
		}
		r.ring[r.next], r.next = each, (r.next+1)%keptReceipts
	}
}

// Receipt returns the response to one of the last writes of other members, if it is in an entry after an
// index. It is nil for a write that has failed, or whose response is large or needs a read. The caller must not change it.
func (m *Machine) Receipt(id, after uint64) proto.Message {
	m.receipts.mu.Lock()
	defer m.receipts.mu.Unlock()
	for _, each := range m.receipts.ring {
		if each.id == id && each.index > after {
			return each.response
		}
	}
	return nil
}

// NewReceipt returns an empty response for the kinds of requests that get a receipt, and otherwise nil.
func NewReceipt(r *pb.InternalRaftRequest) proto.Message {
	switch {
	case !hasReceipt(r):
		return nil
	case r.Put != nil:
		return &pb.PutResponse{}
	case r.DeleteRange != nil:
		return &pb.DeleteRangeResponse{}
	case r.Txn != nil:
		return &pb.TxnResponse{}
	case r.LeaseGrant != nil:
		return &pb.LeaseGrantResponse{}
	}
	return &pb.LeaseRevokeResponse{}
}

func hasReceipt(r *pb.InternalRaftRequest) bool {
	return r.Put != nil || r.DeleteRange != nil || r.Txn != nil || r.LeaseGrant != nil || r.LeaseRevoke != nil
}
