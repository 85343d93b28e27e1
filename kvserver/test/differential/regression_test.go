package differential

import (
	"context"
	"fmt"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/protobuf/proto"
)

// ask is a request of nobody.
func ask(method string, request proto.Message) step {
	return call{nobody, "etcdserverpb." + method, request}
}

func k(text string) []byte { return []byte(text) }

func alarm(action pb.AlarmRequest_AlarmAction, member uint64) step {
	r := &pb.AlarmRequest{Action: action, MemberID: member}
	if action != pb.AlarmRequest_GET {
		r.Alarm = pb.AlarmType_NOSPACE
	}
	return ask("Maintenance.Alarm", r)
}

func deleteAll() *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}}}
}

// compactNow compacts the current revision, whatever it is by then.
type compactNow struct{}

func (compactNow) String() string { return "compact the current revision" }

func (compactNow) run(ctx context.Context, p *pair) (answer, error) {
	return ask("KV.Compact", &pb.CompactionRequest{Revision: p.revision, Physical: true}).run(ctx, p)
}

// renewOnEtcd renews a lease on one of the servers, as a lock does by chance.
type renewOnEtcd struct{ id int64 }

func (r renewOnEtcd) String() string { return fmt.Sprintf("renew lease %d on etcd only", r.id) }

func (r renewOnEtcd) run(ctx context.Context, p *pair) (last answer, _ error) {
	for last = range (keepAlive{nobody, []int64{r.id}}).answers(ctx, p.etcd) {
		if last.response == nil {
			return last, fmt.Errorf("etcd answers %v", last)
		}
	}
	return last, nil
}

// regressions are what random requests have found, each as short as it gets.
// They run one after the other on the same servers, and leave auth disabled and
// no alarm.
var regressions = []struct {
	name  string
	steps []step
}{
	{"a lease whose ID ends in bytes from 0x80 on had the keys of the leases that follow", []step{
		ask("Lease.LeaseGrant", &pb.LeaseGrantRequest{ID: -3, TTL: 100_000}),
		ask("Lease.LeaseGrant", &pb.LeaseGrantRequest{ID: -1, TTL: 100_000}),
		ask("Lease.LeaseGrant", &pb.LeaseGrantRequest{ID: 0x1280, TTL: 100_000}),
		ask("Lease.LeaseGrant", &pb.LeaseGrantRequest{ID: 0x1290, TTL: 100_000}),
		ask("KV.Put", &pb.PutRequest{Key: k("a"), Lease: -1}),
		ask("KV.Put", &pb.PutRequest{Key: k("b"), Lease: 0x1290}),
		ask("Lease.LeaseTimeToLive", &pb.LeaseTimeToLiveRequest{ID: -3, Keys: true}),
		ask("Lease.LeaseRevoke", &pb.LeaseRevokeRequest{ID: 0x1280}),
		ask("Lease.LeaseRevoke", &pb.LeaseRevokeRequest{ID: -3}),
		ask("KV.Range", &pb.RangeRequest{Key: k("a"), RangeEnd: k("c")}),
	}},
	{"alarms have no order", slices.Concat(
		[]step{alarm(pb.AlarmRequest_ACTIVATE, 0), alarm(pb.AlarmRequest_ACTIVATE, 1), alarm(pb.AlarmRequest_ACTIVATE, 2)},
		slices.Repeat([]step{alarm(pb.AlarmRequest_GET, 0), ask("Maintenance.Status", &pb.StatusRequest{})}, 10),
		[]step{alarm(pb.AlarmRequest_DEACTIVATE, 0), alarm(pb.AlarmRequest_DEACTIVATE, 1), alarm(pb.AlarmRequest_DEACTIVATE, 2)},
	)},
	{"leases that expire first are listed first", []step{
		ask("Lease.LeaseGrant", &pb.LeaseGrantRequest{ID: 11, TTL: 300_000}),
		ask("Lease.LeaseGrant", &pb.LeaseGrantRequest{ID: 12, TTL: 200_000}),
		ask("Lease.LeaseGrant", &pb.LeaseGrantRequest{ID: 13, TTL: 200_000}),
		keepAlive{nobody, []int64{12}},
		ask("Lease.LeaseLeases", &pb.LeaseLeasesRequest{}),
	}},
	{"a lock renews its lease only sometimes", []step{
		ask("Lease.LeaseGrant", &pb.LeaseGrantRequest{ID: 14, TTL: 400_000}),
		ask("Lease.LeaseGrant", &pb.LeaseGrantRequest{ID: 15, TTL: 400_000}),
		call{nobody, "v3lockpb.Lock.Lock", &v3lockpb.LockRequest{Name: k("lock"), Lease: 14}},
		renewOnEtcd{14},
		ask("Lease.LeaseLeases", &pb.LeaseLeasesRequest{}),
		ask("Lease.LeaseRevoke", &pb.LeaseRevokeRequest{ID: 14}),
	}},
	{"where the only key was just replaced, the hash is of all that the compaction has left", []step{
		ask("KV.Put", &pb.PutRequest{Key: k("a"), Value: k("1")}),
		ask("KV.Put", &pb.PutRequest{Key: k("b"), Value: k("1")}),
		compactNow{},
		ask("KV.Txn", &pb.TxnRequest{Success: []*pb.RequestOp{deleteAll(), {Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: k("a")}}}}}),
		ask("Maintenance.HashKV", &pb.HashKVRequest{}),
		ask("KV.Txn", &pb.TxnRequest{Success: []*pb.RequestOp{deleteAll(), {Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: k("c")}}}}}),
		ask("Maintenance.HashKV", &pb.HashKVRequest{}),
		ask("KV.Put", &pb.PutRequest{Key: k("c")}),
		ask("Maintenance.HashKV", &pb.HashKVRequest{}),
	}},
	{"what the log has of a request may not be too large", []step{
		ask("KV.Put", &pb.PutRequest{Key: k("large"), Value: make([]byte, 1536*1024-60)}),
		ask("KV.Put", &pb.PutRequest{Key: k("large"), Value: make([]byte, 1536*1024-20)}),
	}},
	{"a stream without an order may name a target, and a filter is refused rather than that", []step{
		ask("KV.RangeStream", &pb.RangeRequest{Key: k("none"), SortTarget: pb.RangeRequest_CREATE, Revision: 1 << 60}),
		ask("KV.RangeStream", &pb.RangeRequest{Key: k("none"), SortTarget: pb.RangeRequest_VALUE, MinModRevision: 1}),
		ask("KV.RangeStream", &pb.RangeRequest{Key: k("none"), SortTarget: pb.RangeRequest_VALUE, SortOrder: pb.RangeRequest_ASCEND, MinModRevision: 1}),
	}},
}

func TestRegressions(t *testing.T) {
	pair, err := startPair(t, settings{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := pair.close(); err != nil {
			t.Error(err)
		}
	})
	for _, r := range regressions {
		t.Run(r.name, func(t *testing.T) {
			for i, s := range append(r.steps, settle{}) {
				if _, err := s.run(t.Context(), pair); err != nil {
					t.Fatalf("step %d: %v\n%v", i+1, s, err)
				}
			}
		})
	}
	t.Run("a key that is replaced outlives the compaction", func(t *testing.T) { replaceAndCompact(t, pb.NewKVClient(pair.ours.conn)) })
}

// replaceAndCompact does what is not compared, because etcd 3.7.3 loses keys by
// it: one transaction deletes a key and puts it again, and the history is
// compacted at exactly its revision.
func replaceAndCompact(t *testing.T, client pb.KVClient) {
	if _, err := client.Put(t.Context(), &pb.PutRequest{Key: k("a"), Value: k("1")}); err != nil {
		t.Fatal(err)
	}
	replaced, err := client.Txn(t.Context(), &pb.TxnRequest{Success: []*pb.RequestOp{
		deleteAll(),
		{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: k("a"), Value: k("2")}}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.Compact(t.Context(), &pb.CompactionRequest{Revision: replaced.GetHeader().GetRevision(), Physical: true}); err != nil {
		t.Fatal(err)
	}
	got, err := client.Range(t.Context(), &pb.RangeRequest{Key: k("a")})
	if err != nil || len(got.GetKvs()) != 1 || string(got.GetKvs()[0].GetValue()) != "2" {
		t.Errorf("%v, %v", got, err)
	}
}
