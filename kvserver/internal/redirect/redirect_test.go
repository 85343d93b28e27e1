package redirect

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

func TestWhoIsRefused(t *testing.T) {
	const requests, put = 200, pb.KV_Put_FullMethodName
	for name, c := range map[string]struct {
		agent, method string
		timeout       time.Duration
		returns       bool
		want          int
	}{
		"several endpoints": {"grpc-go/1", put, time.Second, false, requests + 1}, // with the lease stream
		"one endpoint":      {"grpc-go/1", put, time.Second, true, evidence},
		"another client":    {"grpc-java", put, time.Second, false, 0},
		"no time to repeat": {"grpc-go/1", put, 20 * time.Millisecond, false, 0},
		"maintenance":       {"grpc-go/1", pb.Maintenance_Status_FullMethodName, time.Second, false, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			refusals := make(chan struct{}, 3*requests)
			r := New(func() bool { return true }, func() { refusals <- struct{}{} })
			go r.Run(t.Context())
			client := peer.NewContext(t.Context(), &peer.Peer{Addr: &net.TCPAddr{Port: 1}})
			client = metadata.NewIncomingContext(client, metadata.Pairs("client-api-version", "3.7", "user-agent", c.agent))
			r.Stream(client, nil)
			r.Stream(client, func() bool { return false })
			refused := func(ctx context.Context) bool {
				_, err := r.Unary(ctx, &pb.PutRequest{}, &grpc.UnaryServerInfo{FullMethod: c.method}, func(context.Context, any) (any, error) { return nil, nil })
				<-time.After(25 * time.Millisecond)
				return err != nil
			}
			for range requests {
				ctx, cancel := context.WithTimeout(client, c.timeout)
				if refused(ctx) && c.returns && refused(ctx) {
					t.Errorf("%s: a request is refused twice", name)
				}
				cancel()
			}
			if len(refusals) != c.want {
				t.Errorf("%s: %d refusals, want %d", name, len(refusals), c.want)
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
