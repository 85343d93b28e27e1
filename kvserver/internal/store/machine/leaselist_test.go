package machine

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/test/support/randomtest"
)

// blocksRead counts the blocks that Pebble has looked for, in its cache or not.
func blocksRead(m *Machine) int64 {
	cache := m.stores.generation.store.DB().Metrics().BlockCache
	return cache.Hits + cache.Misses
}

func TestListOfLeasesReadsNoRevokedOnes(t *testing.T) {
	m := openMem(t, vfs.NewMem())
	defer closeMachine(t, m)
	if _, err := m.Leases().Observe(nil); err != nil { // as a member does at its start
		t.Fatal(err)
	}
	var grants, revocations []*pb.InternalRaftRequest
	for id := range int64(900) {
		grants, revocations = append(grants, grant(id+1)), append(revocations, revoke(id+1))
	}
	mustApply(t, m, grants...)
	mustApply(t, m, revocations[1:]...)
	if err := m.stores.generation.store.Flush(); err != nil {
		t.Fatal(err)
	}
	const lists = 1000 // far more than the blocks that Pebble reads in the background
	before := blocksRead(m)
	for range lists {
		if all, err := m.Leases().All(); err != nil || len(all) != 1 {
			t.Fatalf("the leases are %v, %v", all, err)
		}
	}
	if blocks := blocksRead(m) - before; blocks >= lists {
		t.Errorf("%d lists have read %d blocks", lists, blocks)
	}
}

func TestListOfLeasesIsThatOfTheStore(t *testing.T) {
	random, fs := randomtest.New(t), vfs.NewMem()
	m := openMem(t, fs)
	defer func() { closeMachine(t, m) }()
	for step := range 400 {
		var requests []*pb.InternalRaftRequest
		for range 1 + random.IntN(6) {
			id := random.Int64N(16) - 4
			requests = append(requests, []*pb.InternalRaftRequest{grant(id), revoke(id), checkpoint(id, int64(step))}[random.IntN(3)])
		}
		if applyNext(t, m, requests...); step%100 == 50 {
			if err := m.Flush(); err != nil {
				t.Fatal(err)
			}
			closeMachine(t, m)
			m = openMem(t, fs)
		}
		want, unread := leaseTable{r: m.stores.generation.store.DB()}.all()
		if got, err := m.Leases().All(); err != nil || unread != nil || !slices.Equal(got, want) {
			t.Fatalf("step %d: the list is %v, %v; the store has %v, %v", step, got, err, want, unread)
		}
	}
}
