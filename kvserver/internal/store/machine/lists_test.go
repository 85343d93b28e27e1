package machine

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/internal/base/budget"
)

func TestListsOfATransactionAreBounded(t *testing.T) {
	m := openMem(t, vfs.NewMem())
	m.listsLimit = 500
	mustApply(t, m, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("large"), Value: make([]byte, 1000)}})
	get := func(key string) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte(key)}}}
	}
	write := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("written")}}}
	for _, c := range []struct {
		second          string
		ofRead, ofWrite error
	}{{"large", budget.ErrLists, budget.ErrListsOfWrite}, {"small", nil, nil}} {
		reads := []*pb.RequestOp{get("large"), get(c.second), get("small")}
		if _, err := m.ReadTxn(t.Context(), &pb.TxnRequest{Success: reads}); !errors.Is(err, c.ofRead) {
			t.Errorf("a read of large and %s: %v", c.second, err)
		}
		before := m.Revision()
		outcomes := applyNext(t, m, &pb.InternalRaftRequest{Txn: &pb.TxnRequest{Success: append(slices.Clone(reads), write)}}, put("next"))
		if !errors.Is(outcomes[0].Err, c.ofWrite) || outcomes[1].Err != nil || m.Revision() != before+2 {
			t.Errorf("a write after large and %s: %v, and %d revisions", c.second, outcomes, m.Revision()-before)
		}
	}
}

func TestTinyKeysCountWithTheirMemory(t *testing.T) {
	m := openMem(t, vfs.NewMem())
	m.listsLimit = 10_000
	for i := range 100 {
		mustApply(t, m, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte{'k', byte(i)}}})
	}
	list := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}}}
	if _, err := m.ReadTxn(t.Context(), &pb.TxnRequest{Success: []*pb.RequestOp{list, list}}); !errors.Is(err, budget.ErrLists) {
		t.Errorf("two lists of 100 keys: %v", err)
	}
}

// Each of its ranges is too short for a scan to look at the context.
func TestTransactionEndsWhenItsCallerHasLeft(t *testing.T) {
	m := openMem(t, vfs.NewMem())
	mustApply(t, m, put("k"))
	left, leave := context.WithCancel(t.Context())
	leave()
	list := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}}}
	for _, r := range []*pb.TxnRequest{{Success: []*pb.RequestOp{list}}, {Compare: []*pb.Compare{{Key: []byte("k"), RangeEnd: []byte("l")}}}} {
		if _, err := m.ReadTxn(left, r); !errors.Is(err, context.Canceled) {
			t.Errorf("%v: %v", r, err)
		}
	}
}
