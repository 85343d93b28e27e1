package machine

import (
	"unicode/utf8"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// decodeRequest returns nil for invalid bytes. Parts of the request may point into them.
func decodeRequest(encoded []byte) *pb.InternalRaftRequest {
	if r, ok := decodeWrite(encoded); ok {
		return r
	}
	r := &pb.InternalRaftRequest{}
	if proto.Unmarshal(encoded, r) != nil {
		return nil
	}
	return r
}

// writeRequest is a request with its parts, in one allocation.
type writeRequest struct {
	pb.InternalRaftRequest
	header pb.RequestHeader
	put    pb.PutRequest
}

// decodeWrite decodes the most frequent requests, puts and transactions, in less time than the protobuf
// library, which copies every value. It is not ok for all others, and for what no member writes.
func decodeWrite(encoded []byte) (*pb.InternalRaftRequest, bool) {
	r := &writeRequest{}
	ok := eachField(encoded, func(number protowire.Number, _ uint64, data []byte) bool {
		switch {
		case number == 100 && data != nil && r.Header == nil:
			r.Header = &r.header
			return decodeHeader(data, r.Header)
		case number == 4 && data != nil && r.Put == nil:
			r.Put = &r.put
			return decodePutFields(data, r.Put)
		case number == 6 && data != nil && r.Txn == nil:
			r.Txn = &pb.TxnRequest{}
			return decodeTxn(data, r.Txn)
		}
		return false
	})
	return &r.InternalRaftRequest, ok && (r.Put != nil || r.Txn != nil)
}

func decodeTxn(encoded []byte, into *pb.TxnRequest) bool {
	return eachField(encoded, func(number protowire.Number, _ uint64, data []byte) (ok bool) {
		switch {
		case number == 1 && data != nil:
			compare := &pb.Compare{}
			into.Compare, ok = append(into.Compare, compare), proto.Unmarshal(data, compare) == nil
		case number == 2 && data != nil:
			into.Success, ok = appendOp(into.Success, data)
		case number == 3 && data != nil:
			into.Failure, ok = appendOp(into.Failure, data)
		}
		return ok
	})
}

// putOp is an operation with its parts, in one allocation.
type putOp struct {
	pb.RequestOp
	request pb.RequestOp_RequestPut
	put     pb.PutRequest
}

// appendOp decodes an operation. It is not ok for a nested transaction: the library limits the depth of
// the whole request, and all members must refuse the same.
func appendOp(ops []*pb.RequestOp, encoded []byte) ([]*pb.RequestOp, bool) {
	const putField = 2
	if number, _, _ := protowire.ConsumeTag(encoded); number != putField {
		op := &pb.RequestOp{}
		ok := proto.Unmarshal(encoded, op) == nil && op.GetRequestTxn() == nil
		return append(ops, op), ok
	}
	op := &putOp{}
	ok := eachField(encoded, func(number protowire.Number, _ uint64, data []byte) bool {
		if number != putField || data == nil || op.Request != nil {
			return false
		}
		op.request.RequestPut, op.Request = &op.put, &op.request
		return decodePutFields(data, &op.put)
	})
	return append(ops, &op.RequestOp), ok
}

func decodeHeader(encoded []byte, into *pb.RequestHeader) bool {
	return eachField(encoded, func(number protowire.Number, value uint64, data []byte) bool {
		switch {
		case number == 1 && data == nil:
			into.ID = value
		case number == 2 && data != nil && utf8.Valid(data):
			into.Username = string(data)
		case number == 3 && data == nil:
			into.AuthRevision = value
		default:
			return false
		}
		return true
	})
}

func decodePutFields(encoded []byte, into *pb.PutRequest) bool {
	return eachField(encoded, func(number protowire.Number, value uint64, data []byte) bool {
		switch {
		case number == 1 && data != nil:
			into.Key = data
		case number == 2 && data != nil:
			into.Value = data
		case number == 3 && data == nil:
			into.Lease = int64(value)
		case number == 4 && data == nil:
			into.PrevKv = value != 0
		case number == 5 && data == nil:
			into.IgnoreValue = value != 0
		case number == 6 && data == nil:
			into.IgnoreLease = value != 0
		default:
			return false
		}
		return true
	})
}

// eachField calls fn with each field of a message, until it returns false: with the value of a number,
// or with the bytes of anything else, which are not nil.
func eachField(encoded []byte, fn func(number protowire.Number, value uint64, data []byte) bool) bool {
	for len(encoded) > 0 {
		number, kind, n := protowire.ConsumeTag(encoded)
		if n < 0 {
			return false
		}
		encoded = encoded[n:]
		var value uint64
		var data []byte
		switch kind {
		case protowire.VarintType:
			value, n = protowire.ConsumeVarint(encoded)
		case protowire.BytesType:
			data, n = protowire.ConsumeBytes(encoded)
		default:
			return false
		}
		if n < 0 || !fn(number, value, data[:len(data):len(data)]) {
			return false
		}
		encoded = encoded[n:]
	}
	return true
}
