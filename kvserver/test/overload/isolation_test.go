package overload

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/kvserver"
	"muster/kvserver/internal/store/mvcc"
	"muster/kvserver/report"
	"muster/kvserver/test/support/inprocess"
	"muster/kvserver/test/support/wait"
)

func connect(t *testing.T, url string) *clientv3.Client {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{url}, Logger: zap.NewNop()})
	must(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

// startPatient starts three members for which a busy machine causes neither elections nor timeouts.
func startPatient(t *testing.T, change func(*kvserver.Config)) ([]*kvserver.Server, []string) {
	t.Helper()
	return inprocess.StartCluster(t, 3, func(_ int, c *kvserver.Config) {
		c.ElectionTimeout = 10 * time.Second
		change(c)
	})
}

func TestSmallWorkDuringAnEndlessApply(t *testing.T) {
	t.Parallel()
	servers, urls := startPatient(t, func(*kvserver.Config) {})
	ctx, resume := context.WithTimeout(t.Context(), wait.Patience)
	defer resume()
	writer, applying := connect(t, urls[0]), make(chan struct{}, len(servers))
	lease, err := writer.Grant(ctx, 600)
	must(t, err)
	for _, server := range servers {
		must(t, server.Replica().Linearize(ctx))
		server.Replica().Machine().Space().Observe(func(mvcc.Written) { applying <- struct{}{}; <-ctx.Done() })
	}
	go writer.Put(ctx, "k", "v")
	for range servers {
		wait.Closed(t, "an apply", applying)
	}
	for _, url := range urls {
		client := connect(t, url)
		must(t, errorOf(client.KeepAliveOnce(ctx, lease.ID)))
		if ready := string(page(t, url+"/readyz")); ready != "ok\n" {
			t.Errorf("/readyz: %s", ready)
		}
		if !(<-client.Watch(ctx, "other", clientv3.WithCreatedNotify())).Created {
			t.Error("no watch was created")
		}
	}
}

func TestBudgetCoversWritesAndEvents(t *testing.T) {
	t.Parallel()
	for _, front := range []string{"own", "grpc"} {
		url, conn := smallBudget(t, front)
		used := func(what string, copies float64) {
			wait.Eventually(t, front+": "+what, func() bool {
				held := budgetMetric(t, url, "used_bytes") / (keys * valueSize)
				return held >= 0.9*copies && held <= 1.1*copies
			})
		}
		var watches []pb.Watch_WatchClient
		for range 4 {
			watch, err := pb.NewWatchClient(conn).Watch(t.Context())
			must(t, err)
			must(t, watch.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: list().Key, RangeEnd: list().RangeEnd, PrevKv: true}}}))
			must(t, errorOf(watch.Recv()))
			watches = append(watches, watch)
		}
		deletion, err := conn.NewStream(t.Context(), &grpc.StreamDesc{}, pb.KV_DeleteRange_FullMethodName)
		must(t, err)
		must(t, deletion.SendMsg(&pb.DeleteRangeRequest{Key: list().Key, RangeEnd: list().RangeEnd, PrevKv: true}))
		used("the response, the events and one encoding", 3)
		deleted := &pb.DeleteRangeResponse{}
		must(t, deletion.RecvMsg(deleted))
		for _, watch := range watches {
			got, err := watch.Recv()
			if must(t, err); len(got.Events) != keys || !bytes.Equal(got.Events[keys-1].PrevKv.Value, deleted.PrevKvs[keys-1].Value) {
				t.Errorf("%s: the %d events differ from the deleted keys", front, len(got.Events))
			}
		}
		used("nothing", 0)
	}
}

func TestBudgetCoversTheGateway(t *testing.T) {
	t.Parallel()
	const many = 30 // more than the buffers of a socket hold
	url, conn := smallBudget(t, "own")
	fill(t, pb.NewKVClient(conn), many, valueSize)
	response, err := http.Post(url+"/v3/kv/range", "application/json", strings.NewReader(`{"key":"AA==","range_end":"AA=="}`))
	must(t, err)
	defer response.Body.Close()
	if used := budgetMetric(t, url, "used_bytes"); used < many*valueSize {
		t.Errorf("%v bytes are used", used)
	}
	var second errgroup.Group
	second.Go(func() error { return postJSON(url+"/v3/kv/range", `{"key":"AA==","range_end":"AA=="}`) })
	wait.Eventually(t, "the list of another client waits", func() bool { return budgetMetric(t, url, "waiting_reads") == 1 })
	must(t, errorOf(io.Copy(io.Discard, response.Body)))
	must(t, second.Wait())
	wait.Eventually(t, "the budget is free", func() bool { return budgetMetric(t, url, "used_bytes") == 0 })
}

func TestRunawayResourceStopsOnlyItself(t *testing.T) {
	t.Parallel()
	const widgets, size = "/registry/example.com/widgets/", 50_000
	_, urls := startPatient(t, func(c *kvserver.Config) { c.QuotaBackendBytes, c.LimitGrowth = 60*size, true })
	ctx, kv, created := t.Context(), pb.NewKVClient(dial(t, urls[0])), 0
	for put(ctx, kv, fmt.Sprint(widgets, created), size) == nil {
		created++
	}
	for i := range created { // the mark of a deletion, which exceeds the quota
		must(t, put(ctx, kv, fmt.Sprint(widgets, i), size+70))
	}
	for _, url := range urls {
		kv := pb.NewKVClient(dial(t, url))
		if _, err := kv.Txn(ctx, compactorTxn(widgets+"new", 0, nil)); status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), widgets) {
			t.Errorf("a new key: %v", err)
		}
		must(t, put(ctx, kv, "/registry/pods/default/a", 5000))
		if got := report.GrowthLimits(page(t, url+"/metrics")); !slices.Equal(got, []report.GrowthLimit{{Resource: widgets, Cause: "new keys"}}) {
			t.Errorf("the metric has %v", got)
		}
	}
	deleted, err := connect(t, urls[0]).Delete(ctx, widgets, clientv3.WithPrefix())
	must(t, err)
	must(t, errorOf(kv.Compact(ctx, &pb.CompactionRequest{Revision: deleted.Header.Revision})))
	wait.NoError(t, "the limit ends", func() error { return put(ctx, kv, widgets+"new", size) })
}

func TestLimitOfGrowingValuesOutlastsARestart(t *testing.T) {
	t.Parallel()
	const ci, size = "/registry/secrets/ci/", 50_000
	config := inprocess.Configs(t, 1)[0]
	config.QuotaBackendBytes, config.LimitGrowth = 60*size, true
	server := inprocess.Start(t, config)[0]
	ctx, kv := t.Context(), pb.NewKVClient(dial(t, config.AdvertiseClientURLs[0]))
	for i := 0; put(ctx, kv, fmt.Sprint(ci, i), 10) == nil && put(ctx, kv, fmt.Sprint(ci, i), size) == nil; {
		i++
	}
	must(t, server.Close())
	inprocess.Start(t, config)
	kv = pb.NewKVClient(dial(t, config.AdvertiseClientURLs[0]))
	if err := put(ctx, kv, ci+"new", 10); err == nil || !strings.Contains(err.Error(), "growth of "+ci) {
		t.Errorf("a new key: %v", err)
	}
	must(t, put(ctx, kv, "/registry/secrets/shop/new", size))
}
