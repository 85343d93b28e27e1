package kvserver_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/emptypb"

	"muster/kvserver"
	"muster/kvserver/internal/store/machine"
	"muster/kvserver/report"
	"muster/kvserver/test/support/inprocess"
	"muster/kvserver/test/support/wait"
)

// ward is a cluster with a follower that can stop applying entries.
type ward struct {
	*testing.T
	ctx           context.Context
	servers       []*kvserver.Server
	endpoints     []string
	sick          int
	only, healthy *clientv3.Client // of the sick member, and of another one
}

func newWard(t *testing.T, change func(*kvserver.Config)) *ward {
	t.Parallel()
	w := &ward{T: t}
	w.servers, w.endpoints = inprocess.StartCluster(t, 3, func(_ int, c *kvserver.Config) {
		c.RedirectWhenSlow, c.ClientFront = true, "own"
		change(c)
	})
	var cancel context.CancelFunc
	w.ctx, cancel = context.WithTimeout(t.Context(), 4*wait.Patience)
	t.Cleanup(cancel)
	w.sick = slices.IndexFunc(w.servers, func(s *kvserver.Server) bool { return s.Replica().Status().Leader != s.Replica().Member() })
	w.only, w.healthy = w.connect(w.sick, clientv3.Config{}), w.connect((w.sick+1)%3, clientv3.Config{})
	return w
}

func (w *ward) must(_ any, err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *ward) connect(member int, config clientv3.Config) *clientv3.Client {
	w.Helper()
	config.Endpoints, config.Logger = w.endpoints[member:member+1], zap.NewNop()
	client, err := clientv3.New(config)
	w.must(nil, err)
	w.Cleanup(func() { _ = client.Close() })
	return client
}

// stall blocks the state machine of the sick member, with its locks held, until resume is called.
func (w *ward) stall() (resume func()) {
	resumed, stalled := make(chan struct{}), make(chan struct{})
	resume = sync.OnceFunc(func() { close(resumed) })
	w.Cleanup(resume)
	block := sync.OnceFunc(func() { close(stalled); <-resumed })
	w.must(w.servers[w.sick].Replica().Machine().Leases().Observe(func([]machine.LeaseChange) { block() }))
	w.must(w.healthy.Grant(w.ctx, 600))
	wait.Closed(w, "the stall", stalled)
	return resume
}

// awaitAnswers waits until the reads of a client of the sick member are relayed, or until they are not.
func (w *ward) awaitAnswers(relayed bool) {
	w.Helper()
	wait.Eventually(w, fmt.Sprint("relayed answers: ", relayed), func() bool {
		got, err := w.only.Get(w.ctx, "k", clientv3.WithSerializable())
		return err == nil && (got.Header.MemberId != w.servers[w.sick].Replica().Member()) == relayed
	})
}

func (w *ward) created(watch clientv3.WatchChan) {
	w.Helper()
	if response := <-watch; !response.Created || response.Canceled {
		w.Fatalf("a watch begins with %+v", response)
	}
}

// expect reads the versions from first to last of a key, whose values are their numbers.
func (w *ward) expect(watch clientv3.WatchChan, first, last int64) {
	w.Helper()
	for version := first; version <= last; {
		response := <-watch
		w.must(nil, errors.Join(response.Err(), w.ctx.Err()))
		for _, e := range response.Events {
			if e.Kv.Version != version || version > 1 && (e.PrevKv == nil || string(e.PrevKv.Value) != fmt.Sprint(version-1)) {
				w.Fatalf("event %d is %v", version, e)
			}
			version++
		}
	}
}

func (w *ward) write(client *clientv3.Client, first, last int) {
	w.Helper()
	for n := first; n <= last; n++ {
		w.must(client.Put(w.ctx, "k", fmt.Sprint(n)))
	}
}

func TestSlowMemberAnswersThroughAHealthyOne(t *testing.T) {
	for _, front := range []string{"own", "grpc"} {
		t.Run(front, func(t *testing.T) {
			w := newWard(t, func(c *kvserver.Config) { c.ClientFront = front })
			watch := func(options ...clientv3.OpOption) clientv3.WatchChan {
				changes := w.only.Watch(w.ctx, "k", append(options, clientv3.WithPrevKV(), clientv3.WithCreatedNotify())...)
				w.created(changes)
				return changes
			}
			open := watch()
			w.write(w.only, 1, 3)
			resume := w.stall()
			w.write(w.healthy, 4, 6)
			if got, err := w.only.Get(w.ctx, "k"); err != nil || string(got.Kvs[0].Value) != "6" {
				t.Fatalf("a read that began before the member knew that it is slow: %v, %v", got, err)
			}
			w.awaitAnswers(true)
			w.expect(open, 1, 6)
			w.write(w.healthy, 7, 8)
			w.must(w.only.Get(w.ctx, "k"))
			fromNow, fromPast := watch(), watch(clientv3.WithRev(1))
			w.write(w.only, 9, 12)
			w.expect(open, 7, 12)
			w.expect(fromNow, 9, 12)
			w.expect(fromPast, 1, 12)

			lease, err := w.only.Grant(w.ctx, 600)
			w.must(nil, err)
			w.must(w.only.KeepAliveOnce(w.ctx, lease.ID))
			parts, err := w.only.GetStream(w.ctx, "k")
			w.must(nil, err)
			if got, err := clientv3.GetStreamToGetResponse(parts); err != nil || string(got.Kvs[0].Value) != "12" {
				t.Errorf("RangeStream: %v, %v", got, err)
			}
			if _, err := w.only.Get(w.ctx, "k", clientv3.WithRev(1000)); !errors.Is(err, rpctypes.ErrFutureRev) {
				t.Errorf("a read of the future: %v", err)
			}
			if text := w.http("POST", "/v3/kv/range", `{"key": "aw=="}`); !strings.Contains(text, `"version":"12"`) {
				t.Errorf("the JSON gateway answers %s", text)
			}
			if strings.Contains(w.http("GET", "/metrics", ""), "\nmuster_redirected_requests_total 0\n") {
				t.Error("no request was counted")
			}
			own := w.servers[w.sick].Replica().Member()
			if got, err := w.only.Status(w.ctx, w.endpoints[w.sick]); err != nil || got.Header.MemberId != own {
				t.Errorf("its status is %v, %v", got, err)
			}
			if text := w.http("GET", report.ConditionPath, ""); !strings.Contains(text, `"relaysTo"`) {
				t.Errorf("its condition is %s", text)
			}
			examiner := w.connect(w.sick, clientv3.Config{DialOptions: []grpc.DialOption{grpc.WithUserAgent(report.OneEndpointAgent)}})
			if got, err := examiner.Get(w.ctx, "k", clientv3.WithSerializable()); err != nil || got.Header.MemberId != own || got.Kvs[0].Version != 3 {
				t.Errorf("a client that examines the member gets %v, %v", got, err)
			}

			resume()
			w.awaitAnswers(false)
			w.write(w.only, 13, 14)
			for _, each := range []clientv3.WatchChan{open, fromNow, fromPast} {
				w.expect(each, 13, 14)
			}
		})
	}
}

func (w *ward) http(method, path, body string) string {
	w.Helper()
	request, err := http.NewRequestWithContext(w.ctx, method, w.endpoints[w.sick]+path, strings.NewReader(body))
	w.must(nil, err)
	response, err := http.DefaultClient.Do(request)
	w.must(nil, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	w.must(nil, err)
	return string(text)
}

func TestFirstWatchOfAStalledMember(t *testing.T) {
	w := newWard(t, func(*kvserver.Config) {})
	w.stall()
	changes := w.only.Watch(w.ctx, "k", clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
	w.created(changes)
	w.write(w.healthy, 1, 3)
	w.expect(changes, 1, 3)

	w.must(w.healthy.Compact(w.ctx, 3))
	if got := <-w.only.Watch(w.ctx, "k", clientv3.WithRev(2)); got.CompactRevision != 3 {
		t.Errorf("a watch of compacted revisions gets %+v", got)
	}
}

func TestRevisionsDoNotGoBackAfterRelaying(t *testing.T) {
	w := newWard(t, func(*kvserver.Config) {})
	resume := w.stall()
	w.write(w.healthy, 1, 1)
	w.awaitAnswers(true)
	w.write(w.only, 2, 2)
	// Without the third member the sick one is needed for the quorum, and serves by itself.
	w.must(nil, w.servers[(w.sick+2)%3].Close())
	wait.Eventually(t, "a read that waits for the own store", func() bool {
		ctx, cancel := context.WithTimeout(w.ctx, time.Second)
		defer cancel()
		got, err := w.only.Get(ctx, "k", clientv3.WithSerializable())
		if err == nil && (len(got.Kvs) == 0 || got.Kvs[0].Version != 2) {
			t.Fatalf("after version 2 the client reads %v", got)
		}
		return err != nil && !w.servers[w.sick].Replica().Slow()
	})
	resume()
	w.awaitAnswers(false)
}

func TestHealthyMemberChecksTheRightsOfARelayedClient(t *testing.T) {
	w := newWard(t, func(*kvserver.Config) {})
	for _, name := range []string{"root", "app"} {
		w.must(w.healthy.UserAdd(w.ctx, name, "secret"))
		w.must(w.healthy.RoleAdd(w.ctx, name))
		w.must(w.healthy.UserGrantRole(w.ctx, name, name))
	}
	w.must(w.healthy.RoleGrantPermission(w.ctx, "app", "k", "", clientv3.PermissionType(clientv3.PermReadWrite)))
	w.must(w.healthy.AuthEnable(w.ctx))
	login := func(member int, name string) *clientv3.Client {
		return w.connect(member, clientv3.Config{Username: name, Password: "secret"})
	}
	anonymous := w.only
	examiner := w.connect(w.sick, clientv3.Config{Username: "app", Password: "secret", DialOptions: []grpc.DialOption{grpc.WithUserAgent(report.OneEndpointAgent)}})
	opened, err := pb.NewWatchClient(examiner.ActiveConnection()).Watch(w.ctx)
	w.must(nil, err)
	w.only, w.healthy = login(w.sick, "app"), login((w.sick+1)%3, "root")
	w.stall()
	w.write(w.healthy, 1, 1)
	w.awaitAnswers(true)
	late := login(w.sick, "app")
	w.write(w.only, 2, 2)
	w.write(late, 3, 3)
	lease, err := late.Grant(w.ctx, 600)
	w.must(nil, err)
	w.must(late.KeepAliveOnce(w.ctx, lease.ID))
	w.expect(late.Watch(w.ctx, "k", clientv3.WithRev(1), clientv3.WithPrevKV()), 1, 3)

	refused := func(what string, want error, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want.Error()) {
			t.Errorf("%s: %v, want %v", what, err, want)
		}
	}
	_, err = w.only.Put(w.ctx, "other", "v")
	refused("a write of another key", rpctypes.ErrPermissionDenied, err)
	got := <-w.only.Watch(w.ctx, "other")
	refused("a watch of another key", rpctypes.ErrPermissionDenied, got.Err())
	claims := metadata.AppendToOutgoingContext(w.ctx, "muster-user-bin", "root")
	_, err = anonymous.Get(claims, "k")
	refused("a client that names a user to the slow member", rpctypes.ErrUserEmpty, err)
	_, err = w.connect((w.sick+1)%3, clientv3.Config{}).Get(claims, "k")
	refused("a client that names a user to the healthy member", rpctypes.ErrUserEmpty, err)

	w.must(w.healthy.UserChangePassword(w.ctx, "app", "new"))
	wait.Eventually(t, "the end of a login that the slow member still knows", func() bool {
		_, err := w.only.Get(w.ctx, "k")
		return errors.Is(err, rpctypes.ErrAuthFailed)
	})
	w.must(nil, opened.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}}))
	if got, err := opened.Recv(); err != nil || !got.Canceled {
		t.Errorf("with the ended login, a client that examines the member gets the watch %v, %v", got, err)
	}
}

func TestDeletedAdministratorIsRefusedByAHangingMember(t *testing.T) {
	w := newWard(t, func(*kvserver.Config) {})
	w.must(w.healthy.RoleAdd(w.ctx, "root"))
	for _, name := range []string{"root", "former"} {
		w.must(w.healthy.UserAdd(w.ctx, name, "secret"))
		w.must(w.healthy.UserGrantRole(w.ctx, name, "root"))
	}
	w.must(w.healthy.AuthEnable(w.ctx))
	login := func(member int, name string) *clientv3.Client {
		return w.connect(member, clientv3.Config{Username: name, Password: "secret"})
	}
	token, err := w.only.Authenticate(w.ctx, "former", "secret")
	w.must(nil, err)
	former, asFormer := w.only.ActiveConnection(), metadata.AppendToOutgoingContext(w.ctx, "token", token.Token)
	w.only, w.healthy = login(w.sick, "root"), login((w.sick+1)%3, "root")
	w.stall()
	w.write(w.healthy, 1, 1)
	w.awaitAnswers(true)
	w.must(w.healthy.UserDelete(w.ctx, "former"))
	for member := 1; member <= 2; member++ { // either may be the one that answers
		w.must(login((w.sick+member)%3, "root").Get(w.ctx, "k"))
	}
	for method, request := range map[string]any{
		pb.Cluster_MemberAdd_FullMethodName:      &pb.MemberAddRequest{PeerURLs: []string{"http://127.0.0.1:1"}, IsLearner: true},
		pb.Cluster_MemberRemove_FullMethodName:   &pb.MemberRemoveRequest{ID: w.servers[w.sick].Replica().Member()},
		pb.Maintenance_Alarm_FullMethodName:      &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE},
		pb.Maintenance_Snapshot_FullMethodName:   &pb.SnapshotRequest{},
		pb.Maintenance_Defragment_FullMethodName: &pb.DefragmentRequest{},
	} {
		if err := former.Invoke(asFormer, method, request, &emptypb.Empty{}); !errors.Is(err, rpctypes.ErrGRPCInvalidAuthToken) {
			t.Errorf("%s: %v", method, err)
		}
	}
	w.must(w.only.HashKV(w.ctx, w.only.Endpoints()[0], 0))
}

func TestRelayedResponsesCountInTheBudget(t *testing.T) {
	w := newWard(t, func(c *kvserver.Config) { c.ResponseBudgetBytes = 4 << 20 })
	const keys = 8
	for n := range keys {
		w.must(w.healthy.Put(w.ctx, fmt.Sprint("large", n), strings.Repeat("x", 1<<20)))
	}
	w.stall()
	w.awaitAnswers(true)
	var lists sync.WaitGroup
	for range 6 {
		lists.Go(func() {
			if got, err := w.only.Get(w.ctx, "large", clientv3.WithPrefix()); err != nil || len(got.Kvs) != keys {
				t.Errorf("a list fails, or lacks keys: %v", err)
			}
		})
	}
	lists.Wait()
	unused := func() bool {
		return strings.Contains(w.http("GET", "/metrics", ""), "\nmuster_response_budget_used_bytes 0\n")
	}
	wait.Eventually(t, "an unused budget", unused)

	// This client reads nothing of its response.
	idle := w.connect(w.sick, clientv3.Config{DialOptions: []grpc.DialOption{grpc.WithStaticStreamWindowSize(64 << 10)}})
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	stream, err := idle.ActiveConnection().NewStream(ctx, &grpc.StreamDesc{}, pb.KV_Range_FullMethodName)
	w.must(nil, err)
	w.must(nil, stream.SendMsg(&pb.RangeRequest{Key: []byte("large"), RangeEnd: []byte("largf")}))
	wait.Eventually(t, "a share of the budget", func() bool { return !unused() })
	cancel()
	wait.Eventually(t, "the return of the share", unused)
}

func TestWritesFromBeforeTheVerdictAreAnswered(t *testing.T) {
	w := newWard(t, func(*kvserver.Config) {})
	w.write(w.only, 1, 1)
	resume := w.stall()
	var put *clientv3.PutResponse
	var txn, reading *clientv3.TxnResponse
	var lease *clientv3.LeaseGrantResponse
	var errs [4]error
	var answered, late sync.WaitGroup
	answered.Go(func() { put, errs[0] = w.only.Put(w.ctx, "k", "2") })
	answered.Go(func() { lease, errs[1] = w.only.Grant(w.ctx, 600) })
	answered.Go(func() {
		txn, errs[2] = w.only.Txn(w.ctx).If(clientv3.Compare(clientv3.ModRevision("new"), "=", 0)).Then(clientv3.OpPut("new", "")).Else(clientv3.OpGet("new")).Commit()
	})
	late.Go(func() {
		reading, errs[3] = w.only.Txn(w.ctx).Then(clientv3.OpPut("other", "v"), clientv3.OpGet("other")).Commit()
	})
	answered.Wait()
	resume()
	late.Wait()
	w.must(nil, errors.Join(errs[:]...))
	k, err := w.healthy.Get(w.ctx, "k")
	if w.must(nil, err); k.Kvs[0].Version != 2 || k.Kvs[0].ModRevision != put.Header.Revision {
		t.Errorf("the put is answered with revision %d, and the key is %v", put.Header.Revision, k.Kvs[0])
	}
	if !txn.Succeeded || len(txn.Responses) != 1 || txn.Responses[0].GetResponsePut() == nil {
		t.Errorf("the transaction is answered with %v", txn)
	}
	if len(reading.Responses) != 2 || len(reading.Responses[1].GetResponseRange().GetKvs()) != 1 {
		t.Errorf("the transaction with a read is answered with %v", reading)
	}
	w.must(w.healthy.KeepAliveOnce(w.ctx, lease.ID))
}
