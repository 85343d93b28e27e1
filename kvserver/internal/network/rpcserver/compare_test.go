package rpcserver_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/base/intake"
	"muster/kvserver/internal/metrics"
	"muster/kvserver/internal/network/rpcserver"
	"muster/kvserver/test/support/tier"
)

var (
	firstSeed = flag.Uint64("rpcserver.seed", 1, "first seed of TestSameAsGRPC")
	seeds     = flag.Uint64("rpcserver.seeds", 20, "number of seeds of TestSameAsGRPC")
)

const comparedMaxMessage = 1200 << 10 // more than the window for requests

// scripted answers as its requests say.
type scripted struct {
	pb.UnimplementedKVServer
	pb.UnimplementedWatchServer
}

func pattern(size int64) string { return strings.Repeat("0123456", int(size/7)) }

// Put returns about Lease bytes.
func (scripted) Put(ctx context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	switch string(r.GetKey()) {
	case "fail":
		return nil, status.Error(codes.NotFound, "100 % ä")
	case "wait":
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(2250 * time.Millisecond):
		}
	}
	return &pb.PutResponse{PrevKv: kv(fmt.Sprint(len(r.GetValue())), pattern(r.GetLease()))}, nil
}

// Watch sends WatchId responses of about StartRevision bytes for each request.
func (scripted) Watch(stream pb.Watch_WatchServer) error {
	for {
		request, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		for i := range request.GetCreateRequest().GetWatchId() {
			// Continuing after an error makes the metrics independent of the size of buffers.
			_ = stream.Send(&pb.WatchResponse{WatchId: i, CancelReason: pattern(request.GetCreateRequest().GetStartRevision())})
		}
	}
}

// side is one front with its client.
type side struct {
	*frameClient
	listener *bufconn.Listener
	registry *prometheus.Registry
}

func newSide(t *testing.T, own bool) *side {
	s := &side{listener: bufconn.Listen(32 << 10), registry: prometheus.NewRegistry()}
	counts := metrics.NewRPC(s.registry, false)
	options := append(counts.Options(), grpc.MaxRecvMsgSize(comparedMaxMessage),
		grpc.StaticStreamWindowSize(1<<20), grpc.StaticConnWindowSize(1<<20))
	messages := rpcserver.Messages{MaxMessage: comparedMaxMessage, Received: counts.Received}
	if own {
		options = append(options, grpc.StreamInterceptor(messages.CountStream))
	}
	general := grpc.NewServer(options...)
	registrar := grpc.ServiceRegistrar(general)
	if own {
		registrar = messages.Counted(general)
	}
	pb.RegisterKVServer(registrar, scripted{})
	pb.RegisterWatchServer(registrar, scripted{})
	counts.Know(general)
	t.Cleanup(general.Stop)
	if !own {
		go general.Serve(s.listener)
		return s
	}
	config := rpcserver.Config{
		Methods: rpcserver.Methods{}, Streams: rpcserver.Streams{}, Others: general, Sent: counts.Sent, Received: counts.Received,
		MaxMessage: comparedMaxMessage, MaxHeader: 1 << 20, MaxStreams: math.MaxUint32, Intake: intake.New(intake.LimitsFor(64 << 30)),
	}
	config.Methods.Add(&pb.KV_ServiceDesc, scripted{}, counts.Unary(), "Put")
	config.Streams.Add(&pb.Watch_ServiceDesc, scripted{}, counts.Streams(), "Watch")
	front := rpcserver.New(config)
	t.Cleanup(func() { front.Stop(t.Context()) })
	go front.Serve(s.listener)
	return s
}

// comparison does the same to grpc-go and to rpcserver.
type comparison struct {
	*rand.Rand
	t              *testing.T
	reference, own *side
	requests       []string // of the current connection, in words
	deadlines      bool
}

func pick[T any](c *comparison, choices ...T) T { return choices[c.IntN(len(choices))] }

func (c *comparison) both(do func(s *side)) { do(c.reference); do(c.own) }

func (c *comparison) settle() { c.both(func(s *side) { s.settle() }) }

func (c *comparison) connect() {
	window := pick[uint32](c, 1, 100, initialWindow, 1<<20)
	c.requests = nil
	c.both(func(s *side) {
		conn, err := s.listener.Dial()
		if err != nil {
			c.t.Fatal(err)
		}
		s.frameClient = newFrameClient(c.t, conn, window)
	})
}

func (c *comparison) disconnect() {
	c.both(func(s *side) { s.conn.Close() })
	synctest.Wait()
}

func (c *comparison) size() int64 { return c.Int64N(1 << c.IntN(20)) }

func framed(m proto.Message) []byte {
	data, _ := proto.Marshal(m)
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(data))), data...)
}

func watchMessage(responses, size int64) []byte {
	return framed(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{WatchId: responses, StartRevision: size}}})
}

var undecodable = []byte{0, 0, 0, 0, 1, 0xff}

// wrongMessage returns bytes that end a request with an error, at the latest when it is closed.
func (c *comparison) wrongMessage() []byte {
	if c.IntN(4) == 0 {
		return framed(&pb.PutRequest{Value: make([]byte, comparedMaxMessage)})
	}
	return pick(c, undecodable, []byte{1, 0, 0, 0, 0}, []byte{0, 0, 0, 0, 9}, []byte{0, 0, 0, 0, 9, 1}, []byte{0, 0xff, 0, 0, 0})
}

func (c *comparison) open(call frameCall, path string, fields ...[2]string) {
	c.requests = append(c.requests, fmt.Sprintf("%s %v, %d bytes that begin with %.16x", path, fields, len(call.unsent), call.unsent))
	c.both(func(s *side) { s.open(call, path, fields) })
}

// openAny adds random options to a request.
func (c *comparison) openAny(call frameCall, path string) {
	var fields [][2]string
	call.reading = c.IntN(3) > 0
	// With an unread response, grpc-go's race at the deadline decides whether the stream ends.
	if call.deadline = c.deadlines && call.reading && c.IntN(3) == 0; call.deadline {
		fields = append(fields, [2]string{"grpc-timeout", pick(c, "500m", "1500m", "3500m")})
	}
	if c.IntN(4) == 0 {
		fields = append(fields, [2]string{"trace-bin", "AA"}) // rpcserver passes it on
	}
	c.open(call, path, fields...)
}

func (c *comparison) put() {
	r := &pb.PutRequest{Key: []byte(pick(c, "", "", "wait", "fail")), Value: make([]byte, c.size()*9/4), Lease: c.size()}
	c.openAny(frameCall{unsent: framed(r), closing: true}, pb.KV_Put_FullMethodName)
}

func (c *comparison) wrongPut() {
	several := bytes.Repeat(framed(&pb.PutRequest{Value: make([]byte, c.size())}), 3)
	call := frameCall{unsent: pick(c, nil, several, c.wrongMessage()), closing: c.IntN(2) == 0}
	// rpcserver decodes a unary request when it is closed, grpc-go before that.
	call.closing = call.closing || bytes.Equal(call.unsent, undecodable)
	c.openAny(call, pick(c, pb.KV_Put_FullMethodName, pb.KV_Put_FullMethodName, pb.KV_Range_FullMethodName, "/no.Such/Method"))
}

func (c *comparison) watch() {
	c.openAny(frameCall{unsent: watchMessage(c.Int64N(5), c.size())}, pb.Watch_Watch_FullMethodName)
}

// some does the same to one running request that fits, if there is one.
func (c *comparison) some(fits func(call *frameCall) bool, do func(s *side, call *frameCall)) {
	for _, i := range c.Perm(len(c.requests)) {
		if call := c.reference.calls[i]; call.result == "" && fits(call) {
			c.both(func(s *side) { do(s, s.calls[i]) })
			return
		}
	}
}

func anyCall(*frameCall) bool { return true }

func unread(call *frameCall) bool { return !call.reading }

// continueWatch sends more on a stream whose responses have all been read.
func (c *comparison) continueWatch(data []byte, closing bool) {
	c.some(func(call *frameCall) bool {
		return call.reading && strings.HasPrefix(c.requests[call.id/2], pb.Watch_Watch_FullMethodName)
	}, func(_ *side, call *frameCall) { call.unsent, call.closing = data, closing })
}

func (c *comparison) burst() {
	for range c.IntN(20) {
		pick(c, c.put, c.put, c.watch, c.wrongPut)()
	}
}

func (c *comparison) pauseSocket() {
	paused := make(chan struct{})
	c.both(func(s *side) { s.locked(func() { s.paused = paused }) })
	c.burst()
	c.settle()
	close(paused)
}

func (c *comparison) manyWaitingPuts() {
	for range 100 {
		c.open(frameCall{unsent: framed(&pb.PutRequest{Key: []byte("wait")}), closing: true, reading: true}, pb.KV_Put_FullMethodName)
	}
}

func (c *comparison) manyCancellations() {
	first := len(c.requests)
	for range 1500 {
		c.open(frameCall{}, pb.Watch_Watch_FullMethodName)
	}
	c.settle()
	c.both(func(s *side) {
		for _, call := range s.calls[first:] {
			s.cancel(call)
		}
	})
	c.put()
}

type step struct {
	name   string
	weight int
	do     func()
}

func (c *comparison) steps() (weighted []step) {
	for _, s := range []step{
		{"put", 80, c.put},
		{"wrong put", 40, c.wrongPut},
		{"watch", 80, c.watch},
		{"next message", 40, func() { c.continueWatch(watchMessage(c.Int64N(5), c.size()), false) }},
		{"wrong message", 20, func() { c.continueWatch(c.wrongMessage(), true) }},
		{"half close", 20, func() { c.continueWatch(nil, true) }},
		{"cancel", 40, func() { c.some(anyCall, (*side).cancel) }},
		{"read a little", 40, func() {
			bytes := uint32(1 + c.size())
			c.some(unread, func(s *side, call *frameCall) { s.must(s.framer.WriteWindowUpdate(call.id, bytes)) })
		}},
		{"read all", 20, func() { c.some(unread, func(_ *side, call *frameCall) { call.reading = true }) }},
		{"larger windows", 4, func() { c.both(func(s *side) { s.setWindow(1 << 20) }) }},
		{"a second passes", 40, func() {
			c.settle() // its locks order the last comparison before the frames that a timer causes
			<-time.After(time.Second)
		}},
		{"burst", 10, c.burst},
		{"socket not read", 10, c.pauseSocket},
		{"disconnect", 10, func() { c.disconnect(); c.connect() }},
		{"many waiting puts", 4, c.manyWaitingPuts},
		{"many cancellations", 1, c.manyCancellations},
		{"large unread watch", 1, func() { c.open(frameCall{unsent: watchMessage(1, 35<<20)}, pb.Watch_Watch_FullMethodName) }},
	} {
		weighted = append(weighted, slices.Repeat([]step{s}, s.weight)...)
	}
	return weighted
}

func (c *comparison) compareRequests(when string) {
	if c.own.ended != c.reference.ended {
		c.t.Fatalf("%s: the connection is %q, with grpc-go %q", when, c.own.ended, c.reference.ended)
	}
	for i, request := range c.requests {
		if got, want := c.own.calls[i].state(), c.reference.calls[i].state(); got != want {
			c.t.Fatalf("%s: %s\nrpcserver: %s\ngrpc-go:   %s", when, request, got, want)
		}
	}
}

func (c *comparison) counters(s *side) map[string]float64 {
	families, err := s.registry.Gather()
	if err != nil {
		c.t.Fatal(err)
	}
	counters := map[string]float64{}
	for _, family := range families {
		for _, metric := range family.GetMetric() {
			name := family.GetName()
			for _, label := range metric.GetLabel() {
				name += " " + label.GetValue()
			}
			if c.deadlines { // see frameCall.state
				name = strings.Replace(name, "DeadlineExceeded", "Canceled", 1)
			}
			counters[name] += metric.GetCounter().GetValue()
		}
	}
	return counters
}

// After each random step both fronts run until all their goroutines are blocked. Then each request
// must have received the same bytes and the same status, so a request that one front delays differs.
func TestSameAsGRPC(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+tier.Sample(*seeds); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &comparison{Rand: rand.New(rand.NewPCG(seed, 0)), t: t, reference: newSide(t, false), own: newSide(t, true), deadlines: seed%2 == 0}
				c.connect()
				defer c.disconnect()
				steps := c.steps()
				for i := range 120 {
					s := pick(c, steps...)
					s.do()
					c.settle()
					c.compareRequests(fmt.Sprintf("step %d (%s)", i, s.name))
				}
				c.disconnect()
				got := c.counters(c.own)
				for name, want := range c.counters(c.reference) {
					if got[name] != want {
						t.Errorf("%s is %v, with grpc-go %v", name, got[name], want)
					}
				}
			})
		})
	}
}

// A client cannot send without a limit to a method that does not receive, also if grpc-go serves it.
func TestUnreceivedMessagesAreBounded(t *testing.T) {
	for _, fields := range [][][2]string{nil, {{"trace-bin", "AA"}}} {
		synctest.Test(t, func(t *testing.T) {
			c := &comparison{Rand: rand.New(rand.NewPCG(1, 0)), t: t, reference: newSide(t, false), own: newSide(t, true)}
			c.connect()
			defer c.disconnect()
			c.open(frameCall{unsent: watchMessage(10, 1<<20)}, pb.Watch_Watch_FullMethodName, fields...)
			c.settle()
			more := bytes.Repeat(framed(kv("", pattern(100<<10))), 80)
			c.own.calls[0].unsent = more
			c.settle()
			if taken := len(more) - len(c.own.calls[0].unsent); taken > 2<<20 {
				t.Errorf("with the fields %v the server has taken %d bytes", fields, taken)
			}
		})
	}
}
