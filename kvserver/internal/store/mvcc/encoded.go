package mvcc

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// fieldKvs is the number of RangeResponse.kvs.
const fieldKvs protowire.Number = 2

// Fields is an encoded response.
type Fields interface {
	// Reset removes all fields.
	Reset()
	Add(number protowire.Number, value []byte)
}

// EncodedRange is Range for a response that is only sent. The keys are in the fields, and the response
// has none. Keys that have to be sorted or filtered are in the response.
func (s *Store) EncodedRange(ctx context.Context, r *pb.RangeRequest, fields Fields) (*pb.RangeResponse, error) {
	return s.rangeInto(ctx, r, fields)
}

// canEncode reports whether the response has all keys, in their order.
func canEncode(r *pb.RangeRequest) bool { return isKeyOrder(r) && !hasFilters(r) }
