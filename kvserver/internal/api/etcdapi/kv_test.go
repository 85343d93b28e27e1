package etcdapi

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestReadsAreNoBulkWrites(t *testing.T) {
	get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{}}}
	put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{}}}
	nested := &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Failure: []*pb.RequestOp{put, get, put}}}}
	if got := workOf(&pb.TxnRequest{Success: []*pb.RequestOp{get, get, get, get, put},
		Failure: []*pb.RequestOp{nested, put}}).writes; got != 3 {
		t.Errorf("%d writes, want 3", got)
	}
}
