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

// receipt records an applied request. It has a response only if no caller of this member has waited for it.
type receipt struct {
	id, index uint64
	response  proto.Message
}

type receipts struct {
	mu   sync.Mutex
	ring []receipt
	next int
	// The ring has every request of the entries after since, up to the entry last, which is of that term.
	since, last, term uint64
}

// add records the requests of the entries after an index, up to a position.
func (r *receipts) add(after uint64, upTo Position, applied []receipt) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if after != r.last { // after a start or a snapshot
		r.since = after
	}
	r.last, r.term = upTo.Index, upTo.Term
	for _, each := range applied {
		if len(r.ring) < keptReceipts {
			r.ring = append(r.ring, each)
			continue
		}
		r.since = max(r.since, r.ring[r.next].index)
		r.ring[r.next], r.next = each, (r.next+1)%keptReceipts
	}
}

func (r *receipts) find(id, after uint64) (response proto.Message, absentBefore uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, each := range r.ring {
		if each.id == id && each.index > after {
			return each.response, 0
		}
	}
	if after < r.since {
		return nil, 0
	}
	return nil, r.term
}

// Receipt looks for one of the last writes of other members in the entries after an index. The response is nil for
// a write that has failed, or whose response is large or needs a read. The caller must not change it.
// The write is certainly in no committed entry of a term before absentBefore.
func (m *Machine) Receipt(id, after uint64) (response proto.Message, absentBefore uint64) {
	return m.receipts.find(id, after)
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
