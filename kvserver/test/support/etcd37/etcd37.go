// Package etcd37 runs etcd 3.7 in the process of a test. It also gives responses a bug of that
// release, so that tests can compare the rest of them.
package etcd37

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// DropLeases removes the leases that etcd 3.7 leaves out of a read of keys only (etcd#22209), also inside a transaction.
func DropLeases(request, response proto.Message) {
	switch request := request.(type) {
	case *pb.RangeRequest:
		if !request.GetKeysOnly() || request.GetSortTarget() == pb.RangeRequest_VALUE {
			return
		}
		read, _ := response.(*pb.RangeResponse)
		for _, kv := range read.GetKvs() {
			kv.Lease = 0
		}
	case *pb.TxnRequest:
		txn, _ := response.(*pb.TxnResponse)
		ops := request.GetFailure()
		if txn.GetSucceeded() {
			ops = request.GetSuccess()
		}
		for i, result := range txn.GetResponses() {
			DropLeases(ops[i].GetRequestRange(), result.GetResponseRange())
			DropLeases(ops[i].GetRequestTxn(), result.GetResponseTxn())
		}
	}
}
