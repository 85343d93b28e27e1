package overload

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/procfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/test/support/processes"
	"muster/kvserver/test/support/wait"
)

const memoryCap = 512 << 20

// overload is one kind of overload.
type overload struct {
	name    string
	request proto.Message
	// count is for -overload.measure. Other runs send a few, which still have to wait.
	count, few int
	// spread gives each request a connection. Otherwise they share one, unless the way has no HTTP/2.
	spread bool
	// stalls keeps the last byte of each request back.
	stalls bool
	// refusal is the text of the expected error, if any.
	refusal string
}

func overloads() []overload {
	large := &pb.PutRequest{Key: []byte("k"), Value: bytes.Repeat([]byte("v"), 1_400_000)}
	// A stalled request must be large on the wire, also if it is compressed.
	mixed := &pb.PutRequest{Key: large.Key}
	for len(mixed.Value) < len(large.Value) {
		mixed.Value = append(mixed.Value, rand.Text()...)
	}
	list := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("tiny/"), RangeEnd: []byte("tiny0")}}}
	compares := func(n int) *pb.TxnRequest { return &pb.TxnRequest{Compare: slices.Repeat([]*pb.Compare{{}}, n)} }
	return []overload{
		{name: "large puts on one connection", request: large, count: 600, few: 15},
		{name: "large puts on many connections", request: large, count: 450, few: 20, spread: true},
		{name: "stalled puts on one connection", request: mixed, count: 600, few: 600, stalls: true},
		{name: "stalled puts on many connections", request: mixed, count: 450, few: 150, spread: true, stalls: true},
		{name: "small requests of many parts", request: compares(20_000), count: 600, few: 10, refusal: "too many operations"},
		{name: "a million parts", request: compares(1_000_000), count: 20, few: 4, refusal: "too many operations"},
		{name: "lists of tiny keys", request: &pb.TxnRequest{Success: slices.Repeat([]*pb.RequestOp{list}, 120)}, count: 8, few: 1,
			refusal: "need too much memory"},
	}
}

// cappedMember has the settings of a host with memoryCap. Only with -overload.measure does the kernel enforce that.
func cappedMember(t *testing.T, front string) *processes.Member {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "launcher")
	must(t, os.WriteFile(binary, fmt.Appendf(nil, "#!/bin/sh\nGOMEMLIMIT=%d exec %q \"$@\"\n", memoryCap/4*3, processes.Musterd(t)), 0o700))
	if *measure {
		binary = inCgroup(t, binary, memoryCap)
	}
	m := processes.StartCluster(t, binary, 1, "--enable-v2", "--quota-backend-bytes=-1", "--client-front="+front,
		fmt.Sprint("--response-budget-bytes=", memoryCap/4)).Members[0]
	kv := pb.NewKVClient(dial(t, m.ClientURL))
	for i := range 200 {
		txn := &pb.TxnRequest{}
		for j := range 125 {
			put := &pb.PutRequest{Key: fmt.Append(nil, "tiny/", i, j, "")}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		must(t, errorOf(kv.Txn(t.Context(), txn)))
	}
	return m
}

// TestLimits runs each kind of overload through each way into the server.
func TestLimits(t *testing.T) {
	t.Parallel()
	members := map[string]*processes.Member{"own": cappedMember(t, "own"), "grpc": cappedMember(t, "grpc")}
	for _, o := range overloads() {
		for _, w := range ways() {
			path, body := w.encode(o.request)
			if isRepeated := !w.http2 && o.refusal == "" && !o.spread; path == "" || isRepeated {
				continue
			}
			t.Run(o.name+"/"+w.name, func(t *testing.T) {
				m := members[w.front]
				f := flood{overload: o, way: w, member: m, path: path, body: body}
				must(t, underLoad(t, m, 1, func(pb.KVClient) error { return f.run(t) }))
				awaitMetric(t, m, "muster_request_budget_used_bytes", func(used float64) bool { return used == 0 })
				process, err := procfs.NewProc(m.Command.Process.Pid)
				must(t, err)
				if status, err := process.NewStatus(); err != nil || status.VmHWM > memoryCap && !*measure {
					t.Errorf("the member has needed %d MiB: %v", status.VmHWM>>20, err)
				}
			})
		}
	}
}

// flood is one overload through one way.
type flood struct {
	overload
	way    way
	member *processes.Member
	path   string
	body   []byte
}

func (f flood) run(t *testing.T) error {
	count := f.few
	if *measure {
		count = f.count
	}
	var clients []*http.Client
	for len(clients) == 0 || f.spread && len(clients) < count {
		client, err := f.way.connect(t.Context(), f.member.ClientURL)
		defer client.CloseIdleConnections()
		if err != nil {
			return err
		}
		clients = append(clients, client)
	}
	var senders sync.WaitGroup
	defer senders.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	results := make(chan error, count)
	for i := range count {
		var body io.Reader = bytes.NewReader(f.body)
		if f.stalls {
			body = &stalledBody{Reader: bytes.NewReader(f.body[:len(f.body)-1]), ctx: ctx, closed: make(chan struct{})}
		}
		senders.Go(func() {
			results <- f.way.send(ctx, clients[i%len(clients)], f.member.ClientURL+f.path, body, len(f.body))
		})
	}
	if f.stalls {
		return f.besideStalled(t, results, count)
	}
	for range count {
		// Requests that are large only when decoded count more while they wait, so the member may have to refuse some.
		err := <-results
		if f.refusal == "" && err != nil || f.refusal != "" && !errors.Is(err, errRetry) && !strings.Contains(fmt.Sprint(err), f.refusal) {
			return fmt.Errorf("the result of a request: %w", err)
		}
	}
	return nil
}

// besideStalled verifies that the requests wait. Those on many connections must then give way to another client.
func (f flood) besideStalled(t *testing.T, results <-chan error, count int) error {
	awaitMetric(t, f.member, "muster_request_budget_waiting_requests", func(waiting float64) bool { return int(waiting) > count*8/10 })
	if !f.spread {
		return nil
	}
	if err := put(t.Context(), pb.NewKVClient(dial(t, f.member.ClientURL)), "large", 1_000_000); err != nil {
		return fmt.Errorf("the large put of another client: %w", err)
	}
	if err := <-results; !errors.Is(err, errRetry) {
		return fmt.Errorf("the result of a stalled request: %w", err)
	}
	return nil
}

// stalledBody waits where its Reader ends.
type stalledBody struct {
	io.Reader
	ctx    context.Context
	closed chan struct{}
	once   sync.Once
}

func (b *stalledBody) Read(p []byte) (int, error) {
	if n, _ := b.Reader.Read(p); n > 0 {
		return n, nil
	}
	select {
	case <-b.ctx.Done():
	case <-b.closed:
	}
	return 0, io.ErrClosedPipe
}

func (b *stalledBody) Close() error {
	b.once.Do(func() { close(b.closed) })
	return nil
}

func metricOf(m *processes.Member, name string) (float64, error) {
	response, err := http.Get(m.ClientURL + "/metrics")
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	found := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindSubmatch(page)
	if found == nil {
		return 0, errors.Join(fmt.Errorf("there is no metric %s", name), err)
	}
	return strconv.ParseFloat(string(found[1]), 64)
}

func awaitMetric(t *testing.T, m *processes.Member, name string, holds func(float64) bool) {
	t.Helper()
	wait.NoError(t, name, func() error {
		value, err := metricOf(m, name)
		if err == nil && !holds(value) {
			err = fmt.Errorf("it is %v", value)
		}
		return err
	})
}

// The lists are larger than the budget, and their first client does not read. The others must wait instead of being built.
func TestListsOfVersion2WaitForTheBudget(t *testing.T) {
	t.Parallel()
	m := processes.StartCluster(t, processes.Musterd(t), 1, "--enable-v2", "--response-budget-bytes=1048576").Members[0]
	must(t, put(t.Context(), pb.NewKVClient(dial(t, m.ClientURL)), "started", 1))
	for range 16 {
		must(t, post(m.ClientURL+"/v2/keys/dir", "application/x-www-form-urlencoded", "value="+strings.Repeat("v", 1<<20)))
	}
	unread, err := http.Get(m.ClientURL + "/v2/keys/dir")
	must(t, err)
	var others errgroup.Group
	for range 3 {
		others.Go(func() error { return outcome(http.Get(m.ClientURL + "/v2/keys/dir")) })
	}
	awaitMetric(t, m, "muster_response_budget_waiting_reads", func(waiting float64) bool { return waiting == 3 })
	must(t, errors.Join(outcome(unread, nil), others.Wait()))
	awaitMetric(t, m, "muster_response_budget_used_bytes", func(used float64) bool { return used == 0 })
}
