package machine

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/internal/store/v2tree/v2pb"
)

// TestSpaceIsGivenBack fills a store with data of either version and removes it.
// Whatever is still there counts as in use, so that nobody is told to defragment
// in vain; what was removed takes no space.
func TestSpaceIsGivenBack(t *testing.T) {
	const keys, size = 4000, 1 << 10
	random := rand.NewChaCha8([32]byte{})
	value := func() []byte {
		b := make([]byte, size)
		_, _ = random.Read(b)
		return b
	}
	for name, test := range map[string]struct {
		put    func(i int) *pb.InternalRaftRequest
		remove []*pb.InternalRaftRequest
		left   int64 // of size; the deletions, and of version 2 the last thousand changes
	}{
		"version 3": {
			func(i int) *pb.InternalRaftRequest {
				return &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: fmt.Appendf(nil, "k%d", i), Value: value()}}
			},
			[]*pb.InternalRaftRequest{
				{DeleteRange: &pb.DeleteRangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}},
				{Compaction: &pb.CompactionRequest{Revision: keys + 2}},
			}, 200,
		},
		"version 2": {
			func(i int) *pb.InternalRaftRequest {
				return setV2(fmt.Sprintf("/1/dir/%d", i), fmt.Sprintf("%x", value()[:size/2]))
			},
			[]*pb.InternalRaftRequest{wrapV2(&v2pb.Request{Method: v2pb.Request_DELETE, Path: []byte("/1/dir"), Dir: true, Recursive: true})}, 1500,
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := openMem(t, vfs.NewMem())
			defer closeMachine(t, m)
			var requests []*pb.InternalRaftRequest
			for i := range keys {
				requests = append(requests, test.put(i))
			}
			applyNext(t, m, requests...)
			if err := m.Flush(); err != nil {
				t.Fatal(err)
			}
			// What is random in hexadecimal takes half of its length.
			if total, used := m.Space().Size(), m.Space().InUseWithV2(); used < keys*size/2 || used > total || used < total/2 {
				t.Errorf("%d of %d bytes are in use, with %d values of %d bytes", used, total, keys, size)
			}
			if name == "version 3" && m.Space().InUseWithV2() != m.Space().InUse() {
				t.Errorf("version 2 has %d bytes, and no data", m.Space().InUseWithV2()-m.Space().InUse())
			}
			applyNext(t, m, test.remove...)
			for done := false; !done; {
				var err error
				if done, err = m.Space().ScrubStep(context.Background(), 1000); err != nil {
					t.Fatal(err)
				}
			}
			if err := m.Space().Reclaim(context.Background()); err != nil {
				t.Fatal(err)
			}
			if total, used := m.Space().Size(), m.Space().InUseWithV2(); total > test.left*size || used > total {
				t.Errorf("%d of %d bytes are in use, and everything was removed", used, total)
			}
		})
	}
}
