package replica

import (
	"slices"

	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/replica/peerpb"
)

// requestsField is the number of peerpb.ProposeRequest.Requests.
const requestsField = 1

// forwardCodec has the bytes of gRPC's protobuf codec, and saves a copy of forwarded requests on each side.
type forwardCodec struct{ encoding.CodecV2 }

func newForwardCodec() forwardCodec { return forwardCodec{encoding.GetCodecV2(protocodec.Name)} }

// Marshal implements encoding.CodecV2.
func (c forwardCodec) Marshal(message any) (mem.BufferSlice, error) {
	batch, ok := message.(*peerpb.ProposeRequest)
	if !ok {
		return c.CodecV2.Marshal(message)
	}
	const worthSharing = 2 << 10
	var parts mem.BufferSlice
	var copied []byte
	for _, request := range batch.Requests {
		copied = protowire.AppendVarint(protowire.AppendTag(copied, requestsField, protowire.BytesType), uint64(len(request)))
		if len(request) < worthSharing {
			copied = append(copied, request...)
		} else {
			parts, copied = append(parts, mem.SliceBuffer(copied), mem.SliceBuffer(request)), nil
		}
	}
	copied, err := proto.MarshalOptions{}.MarshalAppend(copied, &peerpb.ProposeRequest{Origin: batch.Origin, Number: batch.Number, Term: batch.Term})
	return append(parts, mem.SliceBuffer(copied)), err
}

// Unmarshal implements encoding.CodecV2.
func (c forwardCodec) Unmarshal(data mem.BufferSlice, message any) error {
	batch, ok := message.(*peerpb.ProposeRequest)
	if !ok {
		return c.CodecV2.Unmarshal(data, message)
	}
	for rest := data.Materialize(); ; {
		number, kind, tag := protowire.ConsumeTag(rest)
		if number != requestsField || kind != protowire.BytesType {
			return proto.UnmarshalOptions{Merge: true}.Unmarshal(rest, batch)
		}
		request, n := protowire.ConsumeBytes(rest[tag:])
		if n < 0 {
			return protowire.ParseError(n)
		}
		batch.Requests, rest = append(batch.Requests, slices.Clip(request)), rest[tag+n:]
	}
}
