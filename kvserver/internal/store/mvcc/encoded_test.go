package mvcc

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestKeysOnlyAreEncodedWithTheirLeases(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer closeStore(t, s)
	w := s.NewWriter()
	must(t, w.Put([]byte("a"), []byte("value"), 7))
	w.EndTxn()
	must(t, s.Commit(w))
	r := &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("b"), KeysOnly: true}
	if rest, err := s.EncodedRange(t.Context(), r, &encodedFields{}); err != nil || len(rest.Kvs) > 0 {
		t.Errorf("keys are collected as objects: %v, %v", rest, err)
	}
	list, err := receivedRange(t.Context(), s, r)
	must(t, err)
	chunk, err := s.Chunk(t.Context(), r, 100)
	must(t, err)
	if a, b := list.Kvs[0], chunk.KeyValues[0]; a.Lease != 7 || b.Lease != 7 || len(a.Value)+len(b.Value) > 0 {
		t.Errorf("a list has %v, and a stream %v", a, b)
	}
}
