package redirect

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"muster/kvserver/clientport"
	"muster/kvserver/report"
	"muster/kvserver/rpcserver"
	"muster/kvserver/test/support/wait"
)

// member answers puts itself, and compactions through grpc-go. While it is slow, it is also starved.
type member struct {
	pb.UnimplementedKVServer
	address                    string
	slow, hangs, anotherIsSlow atomic.Bool
	served, refused, held      atomic.Int64
}

func (m *member) Slow() bool      { return m.slow.Load() }
func (m *member) SlowAlone() bool { return m.Slow() && !m.anotherIsSlow.Load() }
func (m *member) Starved() bool   { return m.Slow() }

func (m *member) Put(context.Context, *pb.PutRequest) (*pb.PutResponse, error) {
	m.served.Add(1)
	return &pb.PutResponse{}, nil
}

// Range hangs on a member that is about to become slow.
func (m *member) Range(ctx context.Context, _ *pb.RangeRequest) (*pb.RangeResponse, error) {
	if !m.hangs.Load() {
		return &pb.RangeResponse{}, nil
	}
	ctx.(rpcserver.Limited).Limit(time.Hour)
	m.slow.Store(true)
	<-ctx.Done()
	return nil, rpctypes.ErrGRPCTimeout
}

func (m *member) Compact(context.Context, *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	return &pb.CompactionResponse{}, nil
}

func startMember(t *testing.T, slow bool) *member {
	t.Helper()
	m, logger := &member{}, slog.New(slog.DiscardHandler)
	m.slow.Store(slow)
	r := New(m, func() { m.refused.Add(1) }, logger)
	go r.Run(t.Context())
	others, methods := grpc.NewServer(grpc.UnaryInterceptor(r.Unary)), rpcserver.Methods{}
	pb.RegisterKVServer(others, m)
	methods.Add(&pb.KV_ServiceDesc, m, []grpc.UnaryServerInterceptor{r.Unary}, "Put", "Range")
	front := rpcserver.New(rpcserver.Config{Methods: methods, Others: others, MaxMessage: 1 << 20, MaxHeader: 1 << 20, MaxStreams: 100})
	port, err := clientport.Listen("127.0.0.1:0", clientport.Config{Logger: logger, Admit: func(from net.Addr) {
		m.held.Add(1)
		defer m.held.Add(-1)
		r.Admit(from)
	}})
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = port.Serve(struct {
			*rpcserver.Server
			http.Handler
		}{front, others})
	}()
	t.Cleanup(func() { front.Stop(t.Context()) })
	m.address = port.Addr().String()
	return m
}

func connect(t *testing.T, config clientv3.Config, endpoints ...string) *clientv3.Client {
	t.Helper()
	config.Endpoints, config.Logger = endpoints, zap.NewNop()
	client, err := clientv3.New(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func put(t *testing.T, client *clientv3.Client, value any) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), wait.Patience)
	defer cancel()
	if _, err := client.Put(ctx, "k", fmt.Sprint(value)); err != nil {
		t.Error(err)
	}
}

// The client repeats nothing, so any error shows. It has no deadlines, which a delay could distort.
func TestOneEndpointGetsNoError(t *testing.T) {
	m := startMember(t, true)
	client := connect(t, clientv3.Config{MaxUnaryRetries: 1}, m.address)
	must := func(_ any, err error) {
		if err != nil {
			t.Error(err)
		}
	}
	must(client.Put(t.Context(), "k", strings.Repeat("v", 2*largestProbe)))
	must(client.Compact(t.Context(), 1))
	must(client.Compact(t.Context(), 1))
	var writers sync.WaitGroup
	for i := range 50 {
		writers.Go(func() { must(client.Put(t.Context(), "k", fmt.Sprint(i))) })
	}
	writers.Wait()
	if m.served.Load() != 51 || m.refused.Load() == 0 {
		t.Errorf("%d puts served, %d probes", m.served.Load(), m.refused.Load())
	}
}

func TestOneEndpointIsSoonLeftAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, from := runSlow(t), &farClient{}
		for i := range int64(100) {
			request := &pb.PutRequest{Lease: i}
			if first := r.refuses(t.Context(), from, request); first != (i < evidence) || r.refuses(t.Context(), from, request) {
				t.Errorf("request %d: first attempt refused: %v", i, first)
			}
		}
	})
}

func TestStarvedMemberGetsNoRequestsUntilItRecovers(t *testing.T) {
	m := startMember(t, true)
	client := connect(t, clientv3.Config{}, m.address, startMember(t, false).address)
	wait.Eventually(t, "ten puts that pass the member by", func() bool {
		before := m.refused.Load() + m.served.Load()
		for range 10 {
			put(t, client, time.Now())
		}
		return before > 0 && m.held.Load() == 1 && m.refused.Load()+m.served.Load() == before
	})
	put(t, connect(t, clientv3.Config{}, m.address), "of another client on the same host")
	m.slow.Store(false)
	before := m.served.Load()
	wait.Eventually(t, "the return of the client", func() bool { put(t, client, ""); return m.served.Load() > before })
}

func TestAcceptedReadFollowsItsClient(t *testing.T) {
	m := startMember(t, false)
	m.hangs.Store(true)
	client := connect(t, clientv3.Config{}, m.address)
	read := make(chan error, 1)
	go func() { _, err := client.Get(t.Context(), "k"); read <- err }()
	wait.Eventually(t, "the read", m.Slow)
	client.SetEndpoints(m.address, startMember(t, false).address)
	wait.Eventually(t, "its answer", func() bool { put(t, client, time.Now()); return len(read) > 0 })
	if err := <-read; err != nil {
		t.Error(err)
	}
}

func TestNoRequestIsProbedTwice(t *testing.T) {
	a, b := startMember(t, true), startMember(t, true)
	a.anotherIsSlow.Store(true)
	b.anotherIsSlow.Store(true)
	alone := startMember(t, true).address
	for _, endpoints := range [][]string{{a.address, b.address}, {alone, strings.Replace(alone, "127.0.0.1", "localhost", 1)}} {
		client := connect(t, clientv3.Config{}, endpoints...)
		for i := range 20 {
			put(t, client, i)
		}
	}
}

func TestWhoIsLeftAlone(t *testing.T) {
	m := startMember(t, true)
	put(t, connect(t, clientv3.Config{DialOptions: []grpc.DialOption{grpc.WithUserAgent(report.OneEndpointAgent)}}, m.address), "agent")

	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: m.address})
	forward.Transport = &http.Transport{Protocols: &protocols}
	proxy := httptest.NewUnstartedServer(forward)
	proxy.Config.Protocols = &protocols
	proxy.Start()
	t.Cleanup(proxy.Close)
	put(t, connect(t, clientv3.Config{}, proxy.URL), "proxy")

	hurried, cancel := context.WithTimeout(t.Context(), leastTimeout)
	defer cancel()
	_, _ = connect(t, clientv3.Config{}, m.address).Put(hurried, "k", "") // it may time out
	if n := m.refused.Load(); n != 0 {
		t.Errorf("%d refusals", n)
	}
}

// farClient is at the end of a slow link.
type farClient struct{ dismissed atomic.Bool }

func (*farClient) Addr() net.Addr         { return &net.TCPAddr{} }
func (*farClient) Refuse(context.Context) {}
func (*farClient) EndWaits(...string)     {}
func (*farClient) RoundTrip() bool        { <-time.After(3 * time.Second); return true }
func (c *farClient) GoAway()              { c.dismissed.Store(true) }

func runSlow(t *testing.T) *Redirector {
	t.Helper()
	m := &member{}
	m.slow.Store(true)
	r := New(m, func() {}, slog.New(slog.DiscardHandler))
	go r.Run(t.Context())
	return r
}

func TestLateRepetitionsPreventADismissal(t *testing.T) {
	for rounds, want := range map[int]bool{1: true, 2: false} {
		synctest.Test(t, func(t *testing.T) {
			r, from := runSlow(t), &farClient{}
			for range rounds {
				for i := range int64(evidence) {
					r.refuses(t.Context(), from, &pb.PutRequest{Lease: i})
				}
				from.RoundTrip()
			}
			if <-time.After(time.Minute); from.dismissed.Load() != want {
				t.Errorf("each request has arrived %d times: dismissed is not %v", rounds, want)
			}
		})
	}
}

func TestEqualRequestsAreToldApartByTheirDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, from := runSlow(t), &farClient{}
		for i := range 200 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if !r.refuses(ctx, from, &pb.PutRequest{}) {
				t.Errorf("request %d is served", i)
			}
			cancel()
			<-time.After(25 * time.Millisecond)
		}
	})
}

func TestHowLongAConnectionIsHeld(t *testing.T) {
	for connections, want := range map[int]time.Duration{1: longestHold, 2: 0} {
		synctest.Test(t, func(t *testing.T) {
			r, from := runSlow(t), &farClient{}
			r.dismiss(from, &connection{probes: []*probe{{}, {}, {}, {}}})
			began := time.Now()
			var waiting sync.WaitGroup
			for range connections {
				waiting.Go(func() { r.Admit(from.Addr()) })
			}
			waiting.Wait()
			if held := time.Since(began).Truncate(time.Second); held != want {
				t.Errorf("%d connections after one dismissal are held for %v, want %v", connections, held, want)
			}
		})
	}
}

func TestReturnsByChanceAreRefusedUpToALimit(t *testing.T) {
	c, a := connection{gone: 100}, attempt{at: time.Now()}
	for c.refuse(a) && a.refusals < 100 {
		a.at = a.at.Add(25 * time.Millisecond)
		a.refusals = c.arrive(a)
	}
	if a.refusals != maxRefusals || c.hasOthers() {
		t.Errorf("served after %d refusals: %+v", a.refusals, c)
	}
}
