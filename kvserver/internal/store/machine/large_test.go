package machine

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// TestTooLargeForAStep lowers the limit of a step to some 150 deleted keys and
// deletes more in one request, in one transaction and in one entry. A request is
// carried out completely or refused, in the same way however the entries are
// grouped.
func TestTooLargeForAStep(t *testing.T) {
	fill := func(prefix string, lease int64) (requests []*pb.InternalRaftRequest) {
		for i := range 100 {
			requests = append(requests, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: fmt.Appendf(nil, "%s%04d", prefix, i), Lease: lease}})
		}
		return requests
	}
	remove := func(from, to string) *pb.DeleteRangeRequest {
		return &pb.DeleteRangeRequest{Key: []byte(from), RangeEnd: []byte(to)}
	}
	put := &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("z")}}
	var entries []Entry
	var refused []uint64 // indexes of entries, once for every request
	id := uint64(1)
	entry := func(refuses int, requests ...*pb.InternalRaftRequest) {
		index := uint64(len(entries) + 1)
		entries = append(entries, Entry{Index: index, Term: 1, Payload: batchOf(t, id, requests...)})
		id += uint64(len(requests))
		for range refuses {
			refused = append(refused, index)
		}
	}
	entry(0, &pb.InternalRaftRequest{LeaseGrant: &pb.LeaseGrantRequest{ID: 1, TTL: 10}})
	for _, prefix := range []string{"a", "b", "c", "d"} {
		for half := range slices.Chunk(fill(prefix, 0), 50) {
			entry(0, half...)
		}
	}
	for half := range slices.Chunk(append(fill("e", 1), fill("f", 1)...), 50) {
		entry(0, half...)
	}
	entry(1, &pb.InternalRaftRequest{DeleteRange: remove("a", "c")}, put)
	entry(1, &pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: []*pb.RequestOp{
		{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: remove("a", "b")}},
		{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: remove("b", "c")}},
	}}}, put)
	entry(1, &pb.InternalRaftRequest{LeaseRevoke: &pb.LeaseRevokeRequest{ID: 1}}, put)
	entry(2, &pb.InternalRaftRequest{DeleteRange: remove("a", "b")}, &pb.InternalRaftRequest{DeleteRange: remove("b", "c")},
		put, &pb.InternalRaftRequest{DeleteRange: remove("c", "d")})
	entry(0, &pb.InternalRaftRequest{DeleteRange: remove("c", "d")})
	entry(0, &pb.InternalRaftRequest{DeleteRange: remove("d", "e")})

	var want []string
	for together := 1; together <= len(entries); together++ {
		m, err := Open(machineDir, Options{FS: vfs.NewMem(), CacheBytes: 1 << 20, StepBytes: 6000})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		var tooLarge []uint64
		for group := range slices.Chunk(entries, together) {
			outcomes, err := m.Apply(group, all)
			if err != nil {
				t.Fatal(err)
			}
			for _, o := range outcomes {
				got = append(got, fmt.Sprint(o.Index, o.ID, o.Response, o.Err))
				if errors.Is(o.Err, ErrTooLarge) {
					tooLarge = append(tooLarge, o.Index)
				}
			}
		}
		if !slices.Equal(tooLarge, refused) {
			t.Errorf("%d entries together: requests of the entries %d were refused, want %d", together, tooLarge, refused)
		}
		got = append(got, dump(t, m)...)
		if want == nil {
			want = got
		}
		sameDump(t, fmt.Sprintf("%d entries together", together), got, want)
		closeMachine(t, m)
	}
}
