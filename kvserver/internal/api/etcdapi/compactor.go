package etcdapi

import (
	"context"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/replica"
)

const (
	// CompactorKey is the key that kube-apiserver must write before it compacts.
	CompactorKey = "compact_rev_key"
	// maxCompactorTxn bounds that transaction in bytes. The value is a revision.
	maxCompactorTxn = 256
)

// NoSpaceProposer replicates a request that the alarm NOSPACE must not refuse.
type NoSpaceProposer interface {
	ProposeDespiteNoSpace(ctx context.Context, request *pb.InternalRaftRequest) (replica.Outcome, error)
}

// exemptFromQuota reports whether r is the write of kube-apiserver's compactor, and this member
// accepts that write without space. r may be nil.
func (a *api) exemptFromQuota(r *pb.TxnRequest) bool {
	if a.compactor == nil || len(r.GetSuccess()) != 1 || string(r.GetSuccess()[0].GetRequestPut().GetKey()) != CompactorKey {
		return false
	}
	writes := func(op *pb.RequestOp) bool { return op.GetRequestRange() == nil }
	return !r.GetSuccess()[0].GetRequestPut().GetIgnoreValue() && !slices.ContainsFunc(r.GetFailure(), writes) && proto.Size(r) <= maxCompactorTxn
}
