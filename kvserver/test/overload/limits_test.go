package overload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"github.com/prometheus/procfs"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/kvserver/test/support/processes"
)

func post(url, contentType, body string) error {
	return outcome(http.Post(url, contentType, strings.NewReader(body)))
}

func outcome(response *http.Response, err error) error {
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusBadRequest {
		return fmt.Errorf("%s: %s", response.Status, text)
	}
	return err
}

func postJSON(url, body string) error { return post(url, "application/json", body) }

// padded completes the JSON of a small request to a size.
func padded(text string, size int) string {
	return text + strings.Repeat(" ", size-len(text)-1) + "}"
}

func sendOnSocket(url, message string) error {
	conn, response, err := websocket.DefaultDialer.Dial("ws"+strings.TrimPrefix(url, "http")+"/v3/watch", nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	defer conn.Close()
	if err := conn.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		return err
	}
	if err := conn.WriteMessage(websocket.TextMessage, []byte(message)); err != nil {
		return err
	}
	if _, answer, err := conn.ReadMessage(); err != nil || !strings.Contains(string(answer), "header") {
		return fmt.Errorf("%s: %w", answer, err)
	}
	return nil
}

func getWithHeader(url string, size int) error {
	request, err := http.NewRequest(http.MethodGet, url+"/version", nil)
	if err != nil {
		return err
	}
	request.Header.Set("Padding", strings.Repeat("x", size))
	request.Close = true
	return outcome(http.DefaultClient.Do(request))
}

// besideSilent sends a request after some connections that send nothing. If it may have to wait, they are closed.
func besideSilent(url string, connections int, waits bool) error {
	var silent []net.Conn
	closeAll := func() {
		for _, conn := range silent {
			_ = conn.Close()
		}
	}
	defer closeAll()
	for range connections {
		conn, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
		if err != nil {
			return err
		}
		silent = append(silent, conn)
	}
	result := make(chan error)
	go func() { result <- getWithHeader(url, 1) }()
	if waits {
		closeAll()
	}
	return <-result
}

// nestedTxn returns a transaction with so many compares in all, in three levels.
func nestedTxn(compares int, rangeEnd string) *pb.TxnRequest {
	var ops []*pb.RequestOp
	nest := func(txn *pb.TxnRequest) *pb.RequestOp {
		return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: txn}}
	}
	all := slices.Repeat([]*pb.Compare{{Key: []byte("n"), RangeEnd: []byte(rangeEnd)}}, compares)
	for group := range slices.Chunk(all, 40*40) {
		var inner []*pb.RequestOp
		for part := range slices.Chunk(group, 40) {
			inner = append(inner, nest(&pb.TxnRequest{Compare: part}))
		}
		ops = append(ops, nest(&pb.TxnRequest{Success: inner}))
	}
	return &pb.TxnRequest{Success: ops}
}

func writing(txn *pb.TxnRequest) *pb.TxnRequest {
	txn.Failure = []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("k")}}}}
	return txn
}

// limit is a row of the table in docs/musterd.md. Sending the first number works, and the second is refused with a text,
// or works after a wait.
type limit struct {
	name         string
	below, above int
	says         string
	send         func(n int) error
}

const waits = "it waits"

func limitsOf(ctx context.Context, url string, kv pb.KVClient) []limit {
	const request, asJSON = 1536 << 10, 8 << 20
	txn := func(r *pb.TxnRequest) error { return errorOf(kv.Txn(ctx, r)) }
	return []limit{
		{"a write", request - 100, request, "request is too large", func(n int) error { return put(ctx, kv, "k", n) }},
		{"a message", 1, 100 << 20, "2097152", func(n int) error { return put(ctx, kv, "k", n) }},
		{"JSON", asJSON, asJSON + 1, "8388608 bytes of JSON", func(n int) error {
			return postJSON(url+"/v3/kv/put", padded(`{"key":"aw=="`, n))
		}},
		{"a websocket", asJSON, 100 << 20, "", func(n int) error { return sendOnSocket(url, padded(`{"create_request":{"key":"aw=="}`, n)) }},
		{"v2", request - 200, 9_000_000, "the limit is 1572864", func(n int) error {
			return post(url+"/v2/keys/a", "application/x-www-form-urlencoded", "value="+strings.Repeat("v", n))
		}},
		{"a branch", 128, 129, "too many operations", func(n int) error {
			return txn(&pb.TxnRequest{Compare: slices.Repeat([]*pb.Compare{{Key: []byte("k")}}, n)})
		}},
		{"all operations", 8192, 8193, "the limit is 8192", func(n int) error { return txn(writing(nestedTxn(n, ""))) }},
		{"operations on ranges", 1024, 1025, "the limit is 1024", func(n int) error { return txn(writing(nestedTxn(n, "o"))) }},
		{"parts of a message", 64_000, 300_000, "too many operations", func(n int) error { return txn(nestedTxn(n, "")) }},
		{"canceled requests", 1000, 5000, waits, func(n int) error { return sendFrames(url, pb.KV_Put_FullMethodName, n, canceledPut) }},
		{"headers", 1<<20 - 1000, 1<<20 + 5000, "431", func(n int) error { return getWithHeader(url, n) }},
		{"silent connections", 1000, 1100, waits, func(n int) error { return besideSilent(url, n, n > 1024) }},
	}
}

func inventoryLimits(t *testing.T) []limit {
	t.Helper()
	muster, file := processes.Muster(t), filepath.Join(t.TempDir(), "muster.yaml")
	const smallest = "cluster: prod\ncontrollers: [192.0.2.10]\n"
	validate := func(more string) error {
		if err := os.WriteFile(file, []byte(smallest+more), 0o600); err != nil {
			return err
		}
		command := exec.CommandContext(t.Context(), muster, "validate", "-f", file)
		output, err := command.CombinedOutput()
		if took := command.ProcessState.UserTime(); err != nil && took > time.Second {
			return fmt.Errorf("the refusal has taken %v of processor time", took)
		} else if err != nil {
			return errors.New(string(output))
		}
		return nil
	}
	return []limit{
		{"an inventory", 1 << 20, 1<<20 + 1, "larger than 1024 KiB", func(n int) error { return validate(strings.Repeat("#", n-len(smallest))) }},
		{"levels of an inventory", 4, 5000, "nested", func(n int) error {
			return validate("ssh: " + strings.Repeat("{bastion: ", n) + "{address: 192.0.2.1}" + strings.Repeat(", address: 192.0.2.1}", n-1) + "}")
		}},
	}
}

func processorTime(t *testing.T, m *processes.Member) time.Duration {
	t.Helper()
	process, err := procfs.NewProc(m.Command.Process.Pid)
	must(t, err)
	stat, err := process.Stat()
	must(t, err)
	return time.Duration(stat.CPUTime() * float64(time.Second))
}

// TestLimitsOfOneRequest runs in 1 GiB of memory, and measures the refusals, with -overload.measure.
func TestLimitsOfOneRequest(t *testing.T) {
	t.Parallel()
	binary := processes.Musterd(t)
	if *measure {
		binary = inCgroup(t, binary, 1<<30)
	}
	m := processes.StartCluster(t, binary, 1, "--enable-v2", "--quota-backend-bytes=8000000000").Members[0]
	var ofInventories []limit
	if *measure {
		ofInventories = inventoryLimits(t)
	}
	must(t, underLoad(t, m, 1, func(kv pb.KVClient) error {
		for _, l := range append(limitsOf(t.Context(), m.ClientURL, kv), ofInventories...) {
			if err := l.send(l.below); err != nil {
				t.Errorf("%s with %d: %v", l.name, l.below, err)
			}
			var before time.Duration
			if *measure {
				before = processorTime(t, m)
			}
			if err := l.send(l.above); (err == nil) != (l.says == waits) || err != nil && !strings.Contains(err.Error(), l.says) {
				t.Errorf("%s with %d: %v", l.name, l.above, err)
			}
			if *measure && processorTime(t, m)-before > time.Second {
				t.Errorf("%s: the refusal has taken %v of processor time", l.name, processorTime(t, m)-before)
			}
		}
		return errorOf(kv.Txn(t.Context(), nestedTxn(64_000, "o"))) // it does not write, so it has no limit for ranges
	}))
}
