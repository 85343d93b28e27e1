package etcdapi

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// A transaction that writes may have so many times MaxTxnOps operations in all, and so many on ranges of keys.
// Two levels reach at most 32 times the default of 128, and a transaction without nesting twice.
const allOpsFactor, rangeOpsFactor = 64, 8

// txnWork is the most that a transaction does, with all that are nested in it. A compare is an operation.
type txnWork struct{ ops, onRanges, writes int }

func workOf(r *pb.TxnRequest) txnWork {
	success, failure := workOfBranch(r.GetSuccess()), workOfBranch(r.GetFailure())
	work := txnWork{max(success.ops, failure.ops), max(success.onRanges, failure.onRanges), max(success.writes, failure.writes)}
	for _, compare := range r.GetCompare() {
		work.count(compare.GetRangeEnd())
	}
	return work
}

func workOfBranch(ops []*pb.RequestOp) (work txnWork) {
	for _, op := range ops {
		switch o := op.GetRequest().(type) {
		case *pb.RequestOp_RequestTxn:
			nested := workOf(o.RequestTxn)
			work = txnWork{work.ops + nested.ops, work.onRanges + nested.onRanges, work.writes + nested.writes}
		case *pb.RequestOp_RequestRange:
			work.count(o.RequestRange.GetRangeEnd())
		default:
			work.count(op.GetRequestDeleteRange().GetRangeEnd())
			work.writes++
		}
	}
	return work
}

func (w *txnWork) count(rangeEnd []byte) {
	w.ops++
	if len(rangeEnd) > 0 {
		w.onRanges++
	}
}

// check refuses work that would hold up the writes of all members. It runs only before the log: members of
// another release, and a replay of a backup, apply whatever is in it.
func (w txnWork) check(maxOps int) error {
	const text = "musterd: the transaction has %d operations %s, and the limit is %d; split it, or raise --max-txn-ops"
	switch { // dividing keeps a huge flag from overflowing
	case (w.ops-1)/allOpsFactor >= max(maxOps, 1):
		return status.Errorf(codes.InvalidArgument, text, w.ops, "in all", allOpsFactor*maxOps)
	case (w.onRanges-1)/rangeOpsFactor >= max(maxOps, 1):
		return status.Errorf(codes.InvalidArgument, text, w.onRanges, "on ranges of keys", rangeOpsFactor*maxOps)
	}
	return nil
}
