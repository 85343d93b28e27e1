package intake

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/test/support/randomtest"
)

const mib = 1 << 20

func newAccount() *Account { return New(Limits{Small: mib, Admitted: 8 * mib, Waiting: 8 * mib}) }

// sent is a request that is released when it is aborted.
type sent struct {
	Request
	decided <-chan struct{}
	aborted atomic.Bool
}

func (r *sent) Abort() { r.aborted.Store(true); r.Release() }

func (r *sent) admitted() bool {
	select {
	case <-r.decided:
		return r.IsLarge()
	default:
		return false
	}
}

func begin(conn context.Context) *sent {
	r := &sent{}
	r.Begin(SenderOf(conn), r)
	return r
}

func ask(conn context.Context, t *testing.T, size int) *sent {
	t.Helper()
	r := begin(conn)
	var err error
	if r.decided, err = r.Ask(size); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r
}

func TestOneConnectionLeavesRoomForOthers(t *testing.T) {
	for name, enter := range map[string]func(*sent) error{
		"small": func(r *sent) error { return r.Received(Window) },
		"large": func(r *sent) error { _, err := r.Ask(mib); return err },
	} {
		a := newAccount()
		greedy, accepted := a.Connect(t.Context()), 0
		for ; accepted < 1000; accepted++ {
			r := begin(greedy)
			defer r.Close()
			if err := enter(r); errors.Is(err, ErrBusy) {
				r.Close()
				break
			}
		}
		if want := map[string]int{"small": 14, "large": 4 + 112}[name]; accepted != want {
			t.Errorf("%s: %d requests are accepted, want %d", name, accepted, want)
		}
		other := begin(a.Connect(t.Context()))
		defer other.Close()
		if waiting := a.Stats().Waiting; enter(other) != nil || a.Stats().Waiting != waiting {
			t.Errorf("%s: the request of another connection is not served at once", name)
		}
	}
}

func TestOnlyStalledSendersLoseTheirAdmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAccount()
		from := func() *sent { return ask(a.Connect(t.Context()), t, 2*mib) }
		slow, arrived, stalled := from(), from(), []*sent{from(), from()}
		arrived.Arrived()
		if <-time.After(time.Minute); stalled[0].aborted.Load() {
			t.Fatal("a request is aborted although none waits")
		}
		for range 100 {
			stalled = append(stalled, from())
		}
		newcomer := from()
		for range stalledChecks {
			_ = slow.Received(Window / 2)
			<-time.After(checkInterval)
		}
		if synctest.Wait(); !newcomer.admitted() || !stalled[2].admitted() {
			t.Error("the newest and the oldest request that wait are not admitted")
		}
		if !stalled[0].aborted.Load() || slow.aborted.Load() || arrived.aborted.Load() {
			t.Errorf("aborted: stalled %v, slow %v, arrived %v", stalled[0].aborted.Load(), slow.aborted.Load(), arrived.aborted.Load())
		}
	})
}

// Requests of all sizes grow, shrink and give up. The bubble would report a deadlock.
func TestRandomRequests(t *testing.T) {
	random := randomtest.New(t)
	synctest.Test(t, func(t *testing.T) {
		a := newAccount()
		conns := []context.Context{a.Connect(t.Context()), a.Connect(t.Context()), a.Connect(t.Context())}
		var served atomic.Int64
		for range 2000 {
			conn := conns[random.IntN(len(conns))]
			sizes := []int{random.IntN(Window << random.IntN(9)), random.IntN(Window << random.IntN(9))}
			pause := time.Duration(random.IntN(100)) * time.Millisecond
			if random.IntN(4) == 0 {
				var cancel context.CancelFunc
				conn, cancel = context.WithTimeout(conn, pause)
				defer cancel()
			}
			go func() {
				r := begin(conn)
				defer r.Close()
				if r.Received(1000) != nil || r.Await(conn, sizes[0]) != nil {
					return
				}
				r.Arrived()
				r.Shrink(sizes[0] / 2)
				if <-time.After(pause); r.Await(conn, sizes[1]) == nil {
					served.Add(1)
				}
			}()
			<-time.After(10 * time.Millisecond)
			a.mu.Lock()
			if a.admitted > a.limits.Admitted || a.waiting > a.limits.Waiting {
				t.Errorf("%d bytes are admitted, and %d wait", a.admitted, a.waiting)
			}
			a.mu.Unlock()
		}
		<-time.After(time.Hour)
		if left := a.Stats(); left.Used != 0 || left.Waiting != 0 || len(a.sending) > 0 || served.Load() < 500 {
			t.Errorf("after %d served requests: %+v", served.Load(), left)
		}
	})
}

func TestParts(t *testing.T) {
	inner := &pb.TxnRequest{Compare: slices.Repeat([]*pb.Compare{{Key: []byte(`{["`)}}, 5)}
	for want, message := range map[int]proto.Message{
		0: &pb.PutRequest{Value: []byte{0xa, 0, 0xa, 0}},
		3: &pb.MemberAddRequest{PeerURLs: []string{`\"{`, "", "["}},
		8: &pb.TxnRequest{Compare: []*pb.Compare{{}}, Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestTxn{RequestTxn: inner}}}},
	} {
		data, _ := proto.Marshal(message)
		text, _ := protojson.Marshal(message)
		// JSON also counts the object of the message itself.
		if got, ofJSON := shapeOf(message).parts(data, 0), partsOfJSON(text); got != want || ofJSON != want+1 {
			t.Errorf("%s has %d parts, and %d as JSON, want %d", text, got, ofJSON, want)
		}
	}
}

func TestManyPartsMakeASmallRequestLarge(t *testing.T) {
	a := newAccount()
	r := begin(a.Connect(t.Context()))
	defer r.Close()
	data, _ := proto.Marshal(&pb.TxnRequest{Compare: slices.Repeat([]*pb.Compare{{}}, 10_000)})
	if err := r.BeforeMessage(t.Context(), data, &pb.TxnRequest{}, 2*mib); err != nil || a.Stats().Used < 10_000*partBytes {
		t.Errorf("%d bytes count as %d: %v", len(data), a.Stats().Used, err)
	}
}

func TestBodyOfUnknownLength(t *testing.T) {
	a := newAccount()
	chunked := io.MultiReader(strings.NewReader(strings.Repeat("x", 4*mib)))
	r := httptest.NewRequestWithContext(a.Connect(t.Context()), http.MethodPost, "/", chunked)
	body := NewBody(httptest.NewRecorder(), r, mib)
	for _, step := range []struct {
		do   func()
		used int64
	}{
		{func() { _, _ = io.CopyN(io.Discard, body, 100) }, 100},
		{func() { _, _ = io.CopyN(io.Discard, body, 2*Window) }, textFactor * mib},
		{func() { body.Complete(2 * Window) }, textFactor * 2 * Window},
		{body.Next, 0},
		{func() { _, _ = io.CopyN(io.Discard, body, 100) }, 100},
		{func() { _ = body.Close() }, 0},
		{func() { _, _ = io.Copy(io.Discard, body) }, 0},
	} {
		if step.do(); a.Stats().Used != step.used {
			t.Fatalf("%d bytes are counted, want %d", a.Stats().Used, step.used)
		}
	}
}
