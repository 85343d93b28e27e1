package v2tree

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/store/v2tree/v2pb"
)

// requestField is the field of etcd's InternalRaftRequest that contained v2 requests.
// etcd never reuses it.
const requestField protowire.Number = 2

// Wrap converts a request to the format of the raft log.
func Wrap(r *v2pb.Request) (*pb.InternalRaftRequest, error) {
	encoded, err := proto.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("encode a v2 request: %w", err)
	}
	wrapped := &pb.InternalRaftRequest{}
	field := protowire.AppendTag(nil, requestField, protowire.BytesType)
	wrapped.ProtoReflect().SetUnknown(protowire.AppendBytes(field, encoded))
	return wrapped, nil
}

// Unwrap returns the v2 request in an entry of the log, or nil if there is none or it is
// invalid.
func Unwrap(wrapped *pb.InternalRaftRequest) *v2pb.Request {
	for rest := []byte(wrapped.ProtoReflect().GetUnknown()); len(rest) > 0; {
		number, kind, n := protowire.ConsumeTag(rest)
		if n < 0 {
			return nil
		}
		rest = rest[n:]
		if number == requestField && kind == protowire.BytesType {
			encoded, n := protowire.ConsumeBytes(rest)
			r := &v2pb.Request{}
			if n < 0 || proto.Unmarshal(encoded, r) != nil {
				return nil
			}
			return r
		}
		if n = protowire.ConsumeFieldValue(number, kind, rest); n < 0 {
			return nil
		}
		rest = rest[n:]
	}
	return nil
}
