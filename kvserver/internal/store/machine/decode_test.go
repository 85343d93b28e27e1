package machine

import (
	"math/rand/v2"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/test/support/tier"
)

// FuzzDecodeWrite compares decodeWrite with the protobuf library, which has to accept everything that
// decodeWrite accepts, with the same result.
func FuzzDecodeWrite(f *testing.F) {
	for _, r := range []*pb.InternalRaftRequest{
		{Header: &pb.RequestHeader{ID: 7}, Put: &pb.PutRequest{Key: []byte("a"), Value: []byte("b")}},
		{Header: &pb.RequestHeader{ID: 1 << 63, Username: "root", AuthRevision: 3}, Put: &pb.PutRequest{Key: []byte("a"), Lease: -1, PrevKv: true}},
		{Header: &pb.RequestHeader{}, Put: &pb.PutRequest{Key: []byte{0}, IgnoreValue: true, IgnoreLease: true}},
		{Put: &pb.PutRequest{}},
		{Txn: &pb.TxnRequest{}},
		{Header: &pb.RequestHeader{ID: 7}, Txn: update(&pb.PutRequest{Key: []byte("a"), Value: []byte("b"), Lease: 5})},
		{Header: &pb.RequestHeader{ID: 7}, DeleteRange: &pb.DeleteRangeRequest{Key: []byte("a")}},
	} {
		encoded, err := proto.Marshal(r)
		if err != nil {
			f.Fatal(err)
		}
		if _, ok := decodeWrite(encoded); ok != (r.Put != nil || r.Txn != nil) {
			f.Errorf("%v: decoded: %t", r, ok)
		}
		f.Add(encoded)
	}
	f.Fuzz(func(t *testing.T, encoded []byte) { compareDecoded(t, encoded) })
}

// update is a transaction like those of a kube-apiserver, with every kind of operation but a nested one.
func update(put *pb.PutRequest) *pb.TxnRequest {
	return &pb.TxnRequest{
		Compare: []*pb.Compare{{Key: put.Key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: 3}}},
		Success: []*pb.RequestOp{
			{Request: &pb.RequestOp_RequestPut{RequestPut: put}},
			{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte("old")}}},
		},
		Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: put.Key}}}},
	}
}

func TestNestedTransactionIsLeftToTheLibrary(t *testing.T) {
	nested := &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: update(&pb.PutRequest{Key: []byte("a")})}}
	want := &pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: []*pb.RequestOp{nested}}}
	encoded, err := proto.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	if _, ok := decodeWrite(encoded); ok {
		t.Error("decodeWrite accepts it")
	}
	if got := decodeRequest(encoded); !proto.Equal(got, want) {
		t.Errorf("decoded %v, want %v", got, want)
	}
}

func compareDecoded(t *testing.T, encoded []byte) {
	got, ok := decodeWrite(encoded)
	if !ok {
		return
	}
	want := &pb.InternalRaftRequest{}
	if err := proto.Unmarshal(encoded, want); err != nil {
		t.Fatalf("%x is accepted: %v", encoded, err)
	}
	if !proto.Equal(got, want) {
		t.Fatalf("%x is %v, want %v", encoded, got, want)
	}
}

// TestDecodeChangedWrites changes single bytes of puts and transactions.
func TestDecodeChangedWrites(t *testing.T) {
	tier.Slow(t)
	g := rand.New(rand.NewPCG(1, 2))
	decoded := 0
	for i := range 200_000 {
		request := &pb.InternalRaftRequest{
			Header: &pb.RequestHeader{ID: g.Uint64(), Username: "user"[:g.IntN(5)]},
			Put:    &pb.PutRequest{Key: make([]byte, g.IntN(4)), Value: make([]byte, g.IntN(200)), Lease: int64(g.Uint64() >> g.IntN(64))},
		}
		if i%2 == 1 {
			request.Put, request.Txn = nil, update(request.Put)
		}
		encoded, err := proto.Marshal(request)
		if err != nil {
			t.Fatal(err)
		}
		if g.IntN(2) == 0 {
			encoded[g.IntN(len(encoded))] ^= 1 << g.IntN(8)
		}
		if _, ok := decodeWrite(encoded); ok {
			decoded++
		}
		compareDecoded(t, encoded)
	}
	if decoded < 110_000 {
		t.Errorf("%d requests were decoded", decoded)
	}
}
