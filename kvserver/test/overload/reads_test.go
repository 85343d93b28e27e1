package overload

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"muster/kvserver"
	"muster/kvserver/test/support/inprocess"
	"muster/kvserver/test/support/wait"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func dial(t *testing.T, url string) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient(strings.TrimPrefix(url, "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10), grpc.WithStaticConnWindowSize(4<<20), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	wait.NoError(t, "the member answers", func() error {
		return errorOf(pb.NewKVClient(conn).Range(t.Context(), &pb.RangeRequest{Key: []byte("none")}))
	})
	return conn
}

func put(ctx context.Context, kv pb.KVClient, key string, size int) error {
	value := make([]byte, size)
	rand.Read(value)
	return errorOf(kv.Put(ctx, &pb.PutRequest{Key: []byte(key), Value: value}))
}

func fill(t *testing.T, kv pb.KVClient, keys, size int) {
	t.Helper()
	var writers errgroup.Group
	writers.SetLimit(32)
	for i := range keys {
		writers.Go(func() error { return put(t.Context(), kv, fmt.Sprint("list/", i), size) })
	}
	must(t, writers.Wait())
}

func list() *pb.RangeRequest {
	return &pb.RangeRequest{Key: []byte("list/"), RangeEnd: []byte("list0")}
}

func complete(response *pb.RangeResponse, err error, want int) error {
	got := 0
	for _, kv := range response.GetKvs() {
		got += len(kv.GetValue())
	}
	if err == nil && got != want {
		return fmt.Errorf("the list has %d bytes, want %d", got, want)
	}
	return err
}

func page(t *testing.T, url string) []byte {
	t.Helper()
	response, err := http.Get(url)
	must(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	must(t, err)
	return body
}

func budgetMetric(t *testing.T, url, name string) float64 {
	t.Helper()
	_, text, _ := strings.Cut(string(page(t, url+"/metrics")), "\nmuster_response_budget_"+name+" ")
	text, _, _ = strings.Cut(text, "\n")
	value, err := strconv.ParseFloat(text, 64)
	must(t, err)
	return value
}

// unread sends a range and does not read the response.
func unread(ctx context.Context, t *testing.T, conn *grpc.ClientConn, r *pb.RangeRequest) grpc.ClientStream {
	t.Helper()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{}, pb.KV_Range_FullMethodName)
	must(t, err)
	must(t, stream.SendMsg(r))
	return stream
}

const keys, valueSize = 6, 1_000_000

// smallBudget starts a member whose list exceeds its budget.
func smallBudget(t *testing.T, front string) (string, *grpc.ClientConn) {
	t.Helper()
	_, urls := inprocess.StartCluster(t, 1, func(_ int, c *kvserver.Config) { c.ClientFront, c.ResponseBudgetBytes = front, 1<<20 })
	conn := dial(t, urls[0])
	fill(t, pb.NewKVClient(conn), keys, valueSize)
	return urls[0], conn
}

func TestLargeReadsTakeTurns(t *testing.T) {
	t.Parallel()
	for _, front := range []string{"own", "grpc"} {
		t.Run(front, func(t *testing.T) {
			t.Parallel()
			url, conn := smallBudget(t, front)
			kv, ctx := pb.NewKVClient(conn), t.Context()
			// Each of these blocks the budget for a while. Together they outlast the test.
			blocking, cancel := context.WithCancel(ctx)
			defer cancel()
			for range 30 {
				unread(blocking, t, conn, list())
			}
			wait.Eventually(t, "large reads wait", func() bool { return budgetMetric(t, url, "waiting_reads") > 20 })
			var readers errgroup.Group
			for _, order := range []pb.RangeRequest_SortOrder{pb.RangeRequest_NONE, pb.RangeRequest_DESCEND} {
				r := list()
				r.SortOrder = order
				for _, options := range [][]grpc.CallOption{nil, {grpc.UseCompressor("gzip")}} {
					readers.Go(func() error {
						response, err := kv.Range(ctx, r, options...)
						return complete(response, err, keys*valueSize)
					})
				}
				readers.Go(func() error {
					response, err := kv.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: r}}}})
					if err != nil {
						return err
					}
					return complete(response.GetResponses()[0].GetResponseRange(), nil, keys*valueSize)
				})
			}
			wait.Eventually(t, "every kind of large read waits", func() bool {
				return budgetMetric(t, url, "waiting_reads")+budgetMetric(t, url, "stalled_total") == 29+6
			})
			names := list()
			names.KeysOnly = true
			must(t, errorOf(kv.Range(ctx, names)))
			must(t, put(ctx, kv, "other", valueSize))
			if waiting, used := budgetMetric(t, url, "waiting_reads"), budgetMetric(t, url, "used_bytes"); waiting == 0 || used > 3*keys*valueSize {
				t.Errorf("after the small requests %v reads wait, and %v bytes are used", waiting, used)
			}
			cancel()
			must(t, readers.Wait())
			must(t, errorOf(unread(ctx, t, conn, list()).Header()))
			conn.Close()
			wait.Eventually(t, "the budget is free", func() bool { return budgetMetric(t, url, "used_bytes") == 0 })
		})
	}
}

func TestStalledClientLosesItsResponse(t *testing.T) {
	t.Parallel()
	url, conn := smallBudget(t, "own")
	// The member resets the stream in a goroutine of its own. A client that reads before that runs gets its whole response.
	for range 3 {
		stalled := unread(t.Context(), t, conn, list())
		must(t, errorOf(stalled.Header()))
		response, err := pb.NewKVClient(dial(t, url)).Range(t.Context(), list())
		must(t, complete(response, err, keys*valueSize))
		if err = stalled.RecvMsg(response); status.Code(err) == codes.ResourceExhausted {
			return
		}
		must(t, complete(response, err, keys*valueSize))
	}
	t.Error("the stalled client has kept its response three times")
}

// Each kind of read would hold 40 times its size if it were outside the budget.
func TestAllReadsShareTheBudget(t *testing.T) {
	t.Parallel()
	page := list()
	page.Limit = 1
	for name, c := range map[string]struct {
		method  string
		request *pb.RangeRequest
	}{
		"a large value": {pb.KV_Range_FullMethodName, &pb.RangeRequest{Key: []byte("list/0")}},
		"a page":        {pb.KV_Range_FullMethodName, page},
		"a stream":      {pb.KV_RangeStream_FullMethodName, list()},
	} {
		for _, front := range []string{"own", "grpc"} {
			t.Run(name+"/"+front, func(t *testing.T) {
				url, conn := smallBudget(t, front)
				for range 40 {
					stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{}, c.method)
					must(t, err)
					must(t, stream.SendMsg(c.request))
				}
				wait.Eventually(t, "the reads wait", func() bool { return budgetMetric(t, url, "waiting_reads") > 30 })
				kv := pb.NewKVClient(conn)
				must(t, put(t.Context(), kv, "other", 10_000))
				must(t, errorOf(kv.Range(t.Context(), &pb.RangeRequest{Key: []byte("other")})))
				if waiting, used := budgetMetric(t, url, "waiting_reads"), budgetMetric(t, url, "used_bytes"); waiting == 0 || used > 4*valueSize {
					t.Errorf("after the small requests %v reads wait, and %v bytes are used", waiting, used)
				}
				conn.Close()
				wait.Eventually(t, "the budget is free", func() bool { return budgetMetric(t, url, "used_bytes") == 0 })
			})
		}
	}
}
