package watch

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/store/mvcc"
)

// slowPods counts scans. Until resume it holds the previous versions of the key "pod", and scans that
// read many of its events.
type slowPods struct {
	history
	resumed <-chan struct{}
	resume  func()
	scans   atomic.Int64
}

func (b *bed) slowPods() *slowPods {
	ctx, resume := context.WithCancel(b.t.Context())
	slow := &slowPods{history: b.registry.history, resumed: ctx.Done(), resume: resume}
	b.registry.history = slow
	return slow
}

func (s *slowPods) AddPrevious(ctx context.Context, e *mvccpb.Event) error {
	if string(e.Kv.Key) == "pod" {
		<-s.resumed
	}
	return s.history.AddPrevious(ctx, e)
}

func (s *slowPods) Events(ctx context.Context, q mvcc.EventQuery, fn func(int64, []*mvccpb.Event) (bool, error)) (int64, error) {
	s.scans.Add(1)
	pods := 0
	return s.history.Events(ctx, q, func(rev int64, events []*mvccpb.Event) (bool, error) {
		if string(events[0].Kv.Key) == "pod" {
			if pods++; pods > busyKeys {
				<-s.resumed
			}
		}
		return fn(rev, events)
	})
}

var large = strings.Repeat("x", 3000)

func withPrevious(text string) Request { return Request{Key: []byte(text), PrevKV: true} }

func TestEventsPassTheReadsOfAnotherWatcher(t *testing.T) {
	b := newBed(t, Options{StreamBytes: 40_000})
	b.registry.reserve.Store(0)
	pods, s := b.slowPods(), b.stream()
	b.apply("put pod "+large, "put lease "+large)
	s.create(withPrevious("pod"))
	s.create(withPrevious("lease"))
	for range 20 { // more than the stream has room for
		b.apply("put pod " + large)
	}
	b.apply("put lease 1")
	s.expect("0 @3 created", "1 @3 created", "1 @24 lease=1("+large+")")
	if scans, delay := pods.scans.Load(), b.registry.Delay(); scans > 0 || delay <= 0 {
		t.Errorf("%d scans, a delay of %v", scans, delay)
	}
	pods.resume()
	if got := strings.Count(s.collect(20)[0], "("); got != 20 {
		t.Errorf("%d events have their previous version", got)
	}
}

func TestAnswersDoNotPassTheirEvents(t *testing.T) {
	b := newBed(t, Options{})
	pods, s := b.slowPods(), b.stream()
	b.apply("put pod " + large)
	s.create(Request{ID: 7, Key: []byte("pod"), PrevKV: true})
	b.apply("put pod 1")
	s.progressed()
	s.cancel(7)
	s.expect("7 @2 created")
	pods.resume()
	s.expect("7 @3 pod=1("+large+")", "-1 @3", "7 @3 canceled")
	if delay := b.registry.Delay(); delay != 0 {
		t.Errorf("a delay of %v remains", delay)
	}
}

func TestEventsPassTheScansOfAnotherWatcher(t *testing.T) {
	b := newBed(t, Options{Scans: 2})
	pods, s := b.slowPods(), b.stream()
	for range 300 {
		b.apply("put pod 1")
	}
	b.apply("put lease 1")
	s.create(from(1, key("pod")))
	s.create(from(1, key("lease")))
	s.expect("0 @302 created", "1 @302 created", "1 @302 lease=1")
	b.apply("put lease 2")
	s.expect("1 @303 lease=2")
	pods.resume()
	s.collect(300)
}

func TestStreamsShareOneScan(t *testing.T) {
	b := newBed(t, Options{Scans: 1})
	pods := b.slowPods()
	for i := range 300 {
		b.apply(fmt.Sprintf("put pod 1;put k%d 1", i))
	}
	watch := func(start int, name string) *reader {
		s := b.stream()
		s.create(from(int64(start), key(name)))
		s.expect("0 @301 created")
		return s
	}
	first := watch(1, "pod") // the others gather behind its scan
	for pods.scans.Load() == 0 {
		runtime.Gosched()
	}
	var same, others []*reader
	for i := range 20 {
		same, others = append(same, watch(2+i, "pod")), append(others, watch(1, fmt.Sprint("k", i)))
	}
	pods.resume()
	whole, _ := first.next()[0].Encoding()
	for i := range same {
		others[i].collect(1)
		got, decoded := same[i].next()[0], &pb.WatchResponse{}
		encoding, _ := got.Encoding()
		err := proto.Unmarshal(encoding.Fields, decoded)
		if err != nil || encoding.Owner != whole.Owner || len(got.Events) != 300-i || !proto.Equal(decoded, &pb.WatchResponse{Events: got.Events}) {
			t.Fatalf("stream %d has %d events, %d in its encoding; shared: %v; %v", i, len(got.Events), len(decoded.Events), encoding.Owner == whole.Owner, err)
		}
	}
	if scans := pods.scans.Load(); scans > 3 {
		t.Errorf("%d scans for 41 streams", scans)
	}
}
