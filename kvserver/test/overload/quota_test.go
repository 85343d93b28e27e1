package overload

import (
	"errors"
	"fmt"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"muster/kvserver/test/support/processes"
	"muster/kvserver/test/support/wait"
)

// compactorTxn is the write of kube-apiserver's compactor, if the key is compact_rev_key.
func compactorTxn(key string, version int64, value []byte) *pb.TxnRequest {
	return &pb.TxnRequest{
		Compare: []*pb.Compare{{Key: []byte(key), Target: pb.Compare_VERSION, TargetUnion: &pb.Compare_Version{Version: version}}},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key), Value: value}}}},
		Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte(key)}}}},
	}
}

// m0 has the flag, and the others do not. Each is the leader in turn.
func TestFullQuotaEndsInAMixedCluster(t *testing.T) {
	const key = "compact_rev_key"
	ctx := t.Context()
	c := processes.StartCluster(t, processes.Musterd(t), 3, "--quota-backend-bytes=4000000")
	var kv []pb.KVClient
	var maintenance []pb.MaintenanceClient
	for i, m := range c.Members {
		t.Setenv("MUSTERD_AUTO_DISARM_NOSPACE", fmt.Sprint(i == 0))
		c.Kill(m)
		c.Start(m)
		conn := dial(t, m.ClientURL)
		kv, maintenance = append(kv, pb.NewKVClient(conn)), append(maintenance, pb.NewMaintenanceClient(conn))
	}
	refused := func(err error) bool { return errors.Is(err, rpctypes.ErrGRPCNoSpace) }
	wait.Eventually(t, "the alarm is raised", func() bool {
		return refused(put(ctx, kv[0], "k", 500_000)) && refused(put(ctx, kv[0], "k", 1))
	})
	smuggled := compactorTxn(key, 9, nil)
	smuggled.Failure = compactorTxn("other", 0, nil).GetSuccess()
	for name, err := range map[string]error{
		"without the flag": errorOf(kv[1].Txn(ctx, compactorTxn(key, 0, nil))),
		"another key":      errorOf(kv[0].Txn(ctx, compactorTxn("other", 0, nil))),
		"a large value":    errorOf(kv[0].Txn(ctx, compactorTxn(key, 0, make([]byte, 1000)))),
		"a second write":   errorOf(kv[0].Txn(ctx, smuggled)),
	} {
		if !refused(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
	var revision int64
	for leader := range int64(3) {
		wait.Eventually(t, "the next member leads", func() bool {
			status, err := maintenance[leader].Status(ctx, &pb.StatusRequest{})
			id := status.GetHeader().GetMemberId()
			for _, m := range maintenance {
				m.MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: id}) // only the leader accepts it
			}
			return err == nil && status.GetLeader() == id
		})
		wait.NoError(t, "the compactor writes", func() error {
			response, err := kv[0].Txn(ctx, compactorTxn(key, leader, []byte("12345")))
			revision = response.GetHeader().GetRevision()
			return err
		})
		for i := range kv {
			wait.Eventually(t, "the alarm remains", func() bool { return refused(put(ctx, kv[i], "k", 1)) })
			got, err := kv[i].Range(ctx, &pb.RangeRequest{Key: []byte(key)})
			if err != nil || got.GetHeader().GetRevision() != revision || got.GetCount() != 1 || got.GetKvs()[0].GetVersion() != leader+1 {
				t.Fatalf("m%d has %v, %v; want version %d at revision %d", i, got, err, leader+1, revision)
			}
		}
	}
	must(t, errorOf(kv[0].Compact(ctx, &pb.CompactionRequest{Revision: revision})))
	for i := range kv {
		wait.NoError(t, "writes resume", func() error { return put(ctx, kv[i], "k", 1) })
	}
	c.MustRun()
}
