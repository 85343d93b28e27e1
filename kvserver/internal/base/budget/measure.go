package budget

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// KeyMemory is the memory of one key in a response: decoded, and in the encoding that is made to send it.
// With tiny keys nearly all of it is the constant.
func KeyMemory(keyBytes, valueBytes int) int {
	const overhead = 160
	return overhead + 2*(keyBytes+valueBytes)
}

// MemoryOf adds up the KeyMemory of the response to a read or a write. It is 0 for other messages.
func MemoryOf(response any) (memory int) {
	const ofOperation = 32 // bytes of the encoding, at most, without the keys
	switch r := response.(type) {
	case *pb.RangeResponse:
		return memoryOfKeys(r.GetKvs()...)
	case *pb.PutResponse:
		return memoryOfKeys(r.GetPrevKv())
	case *pb.DeleteRangeResponse:
		return memoryOfKeys(r.GetPrevKvs()...)
	case *pb.TxnResponse:
		for _, op := range r.GetResponses() {
			memory += ofOperation + MemoryOf(op.GetResponseRange()) + MemoryOf(op.GetResponsePut()) +
				MemoryOf(op.GetResponseDeleteRange()) + MemoryOf(op.GetResponseTxn())
		}
	}
	return memory
}

func memoryOfKeys(kvs ...*mvccpb.KeyValue) (memory int) {
	for _, kv := range kvs {
		if kv != nil {
			memory += KeyMemory(len(kv.Key), len(kv.Value))
		}
	}
	return memory
}
