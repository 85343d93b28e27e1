package replica

import (
	"bytes"
	"testing"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/replica/peerpb"
)

func TestForwardCodecAgreesWithProtobuf(t *testing.T) {
	batch := &peerpb.ProposeRequest{Origin: 7, Number: 300, Term: 9, Requests: [][]byte{[]byte("small"), []byte(compressible), {}, []byte("last")}}
	if n := batch.ProtoReflect().Descriptor().Fields().Len(); n != 4 {
		t.Fatalf("Marshal knows 4 of %d fields", n)
	}
	codec := newForwardCodec()
	encoded, _ := proto.Marshal(batch)
	if parts, err := codec.Marshal(batch); err != nil || !bytes.Equal(parts.Materialize(), encoded) {
		t.Errorf("the encoding differs: %v", err)
	}
	encoded = bytes.Repeat(encoded, 2) // requests also follow the other fields
	for end := range len(encoded) + 1 {
		got, want := &peerpb.ProposeRequest{}, &peerpb.ProposeRequest{}
		err := codec.Unmarshal(mem.BufferSlice{mem.SliceBuffer(encoded[:end])}, got)
		if valid := proto.Unmarshal(encoded[:end], want) == nil; valid != (err == nil) || valid && !proto.Equal(got, want) {
			t.Fatalf("%d bytes are decoded differently: %v", end, err)
		}
	}
}
