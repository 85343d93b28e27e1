package machine

import (
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// The first deletion is large enough to reach the disk before its commit.
func TestInterruptedEntryIsAppliedAfterTheNextOpen(t *testing.T) {
	const keys = 51_000
	fs := vfs.NewMem()
	m := openMem(t, fs)
	puts := []*pb.InternalRaftRequest{put("z")}
	for i := range keys {
		puts = append(puts, put(fmt.Sprint("k", i)))
	}
	applyNext(t, m, puts...)
	entries := []Entry{{Index: 2, Term: 1, Payload: batchOf(t, 1,
		&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}},
		&pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{Key: []byte("z")}})}}
	_, interrupted := m.Apply(entries, func(id uint64) bool {
		if id == 2 {
			m.Interrupt()
		}
		return false
	})
	_, later := m.Apply([]Entry{{Index: 3, Term: 1}}, nil)
	if err := m.Flush(); err != nil || !errors.Is(interrupted, ErrClosed) || !errors.Is(later, ErrClosed) {
		t.Fatalf("flush: %v, the interrupted entry: %v, the next one: %v", err, interrupted, later)
	}
	closeMachine(t, m)
	m = openMem(t, fs)
	defer closeMachine(t, m)
	outcomes, err := m.Apply(entries, all)
	if err != nil || len(outcomes) != 2 || outcomes[0].Response.(*pb.DeleteRangeResponse).Deleted != keys {
		t.Errorf("%v, %v", outcomes, err)
	}
}

func TestObserverThatBeginsDuringAnApply(t *testing.T) {
	m := openMem(t, vfs.NewMem())
	defer closeMachine(t, m)
	var began, told int64
	_, err := m.Apply([]Entry{{Index: 1, Term: 1, Payload: batchOf(t, 1, put("a"))}}, func(uint64) bool {
		began, _ = m.History().ObserveLazily(func(rev int64, _ []*mvccpb.Event) { told = rev })
		return false
	})
	if err != nil || began != 1 || told != 2 {
		t.Errorf("began after revision %d, was told of %d: %v", began, told, err)
	}
}
