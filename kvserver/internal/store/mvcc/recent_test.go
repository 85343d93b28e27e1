package mvcc

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// Steps are also discarded, or not recorded, and transactions write a key twice.
func TestRecentValuesEqualTheStoredOnes(t *testing.T) {
	const limit = 48 << 10
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s, err := Open("store", Options{FS: vfs.NewMem(), RecentBytes: limit, RowCacheBytes: 1})
	ok(err)
	defer s.Close()
	stored := func(key []byte, revision int64) (kv *mvccpb.KeyValue) {
		ok(s.view(s.db, s.Head()).visit(t.Context(), key, nil, revision, func(r Record) (bool, error) {
			kv = r.KeyValue()
			return false, nil
		}))
		return kv
	}
	random, shared := rand.New(rand.NewPCG(1, 2)), 0
	seen := map[*mvccpb.KeyValue]bool{}
	for range 1000 {
		w, key := s.NewWriter(), fmt.Append(nil, random.IntN(50))
		if random.IntN(10) > 0 {
			w.RecordLazily()
		}
		for range 1 + random.IntN(3) {
			if kind := random.IntN(10); kind == 0 {
				_, err = w.Delete(t.Context(), key, nil, nil)
			} else {
				err = w.Put(key, bytes.Repeat([]byte{byte(random.Int())}, blobValue-2+kind), int64(kind))
			}
			if ok(err); random.IntN(2) == 0 {
				w.EndTxn()
			}
		}
		if w.EndTxn(); random.IntN(10) == 0 {
			ok(w.Discard())
			continue
		}
		ok(s.Commit(w))
		for _, e := range w.Events() {
			if e.PrevKv != nil && !proto.Equal(e.PrevKv, stored(key, e.Kv.ModRevision-1)) {
				t.Fatalf("revision %d has a wrong previous version", e.Kv.ModRevision)
			}
			if seen[e.Kv] = true; seen[e.PrevKv] {
				shared++
			}
		}
		for revision := max(1, s.Head().Current-3); revision <= s.Head().Current; revision++ {
			got, err := s.Range(t.Context(), &pb.RangeRequest{Key: key, Revision: revision})
			if ok(err); !proto.Equal(append(got.Kvs, nil)[0], stored(key, revision)) {
				t.Fatalf("a get at revision %d has a wrong version", revision)
			}
		}
		if s.recent.size > limit {
			t.Fatalf("%d bytes are kept", s.recent.size)
		}
	}
	if shared < 100 {
		t.Errorf("only %d previous versions came from memory", shared)
	}
}

func TestSizesFollowTheHost(t *testing.T) {
	for memory, want := range map[int64][2]int64{1 << 30: {64, 4}, 128 << 30: {256, 128}, 1 << 42: {512, 256}, math.MaxInt64: {64, 4}} {
		o := Options{}.sizedFor(memory)
		if got := [2]int64{o.CacheBytes >> 20, o.RecentBytes >> 20}; got != want {
			t.Errorf("%d bytes of memory: caches of %d MiB, want %d", memory, got, want)
		}
	}
	if few, many := mergesFor(2), mergesFor(64); few != 1 || many != 4 {
		t.Errorf("%d merges with 2 processors, %d with 64", few, many)
	}
}
