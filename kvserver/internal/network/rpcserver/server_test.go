package rpcserver_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"muster/kvserver/internal/base/intake"
	"muster/kvserver/internal/network/rpcserver"
	"muster/kvserver/test/support/tier"
	"muster/kvserver/test/support/wait"
)

func kv(key, value string) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{Key: []byte(key), Value: []byte(value)}
}

const maxMessage = 8 << 20

// service returns what it gets.
type service struct {
	pb.UnimplementedKVServer
	pb.UnimplementedWatchServer
	waiting chan context.Context
}

func (s *service) Put(ctx context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	switch string(r.GetKey()) {
	case "fail":
		return nil, status.Error(codes.NotFound, "not found: 100 % ä\n")
	case "wait":
		s.waiting <- ctx
		<-ctx.Done()
		return nil, ctx.Err()
	case "who":
		from, _ := peer.FromContext(ctx)
		seen, _ := metadata.FromIncomingContext(ctx)
		return &pb.PutResponse{Header: &pb.ResponseHeader{}, PrevKv: kv(from.Addr.String(), strings.Join(seen.Get("color"), ","))}, nil
	}
	return &pb.PutResponse{Header: &pb.ResponseHeader{Revision: int64(len(r.GetValue()))}, PrevKv: kv(string(r.GetKey()), string(r.GetValue()))}, nil
}

func (s *service) Watch(stream grpc.BidiStreamingServer[pb.WatchRequest, pb.WatchResponse]) error {
	for {
		request, err := stream.Recv()
		if err != nil {
			return status.Error(codes.Aborted, "ended: "+err.Error())
		}
		if err := stream.Send(&pb.WatchResponse{WatchId: request.GetCreateRequest().GetWatchId(), CancelReason: string(request.GetCreateRequest().GetKey())}); err != nil {
			return err
		}
	}
}

type server struct {
	*service
	address string
	others  *grpc.Server
	intake  *intake.Account
}

func start(t *testing.T, change func(*rpcserver.Config)) *server {
	t.Helper()
	s := &server{service: &service{waiting: make(chan context.Context, 1)}}
	s.intake = intake.New(intake.Limits{Small: 16 << 20, Admitted: 64 << 20, Waiting: 64 << 20})
	messages := rpcserver.Messages{MaxMessage: maxMessage}
	s.others = grpc.NewServer(grpc.StreamInterceptor(messages.CountStream))
	pb.RegisterKVServer(messages.Counted(s.others), s.service)
	pb.RegisterWatchServer(s.others, s.service)
	config := rpcserver.Config{Methods: rpcserver.Methods{}, Streams: rpcserver.Streams{}, Others: s.others, MaxMessage: maxMessage, MaxHeader: 1 << 20, MaxStreams: math.MaxUint32}
	config.Intake = s.intake
	config.Methods.Add(&pb.KV_ServiceDesc, s.service, nil, "Put")
	config.Streams.Add(&pb.Watch_ServiceDesc, s.service, nil, "Watch")
	if change != nil {
		change(&config)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.address = listener.Addr().String()
	front, ended := rpcserver.New(config), make(chan error, 1)
	go func() { ended <- front.Serve(listener) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		front.Stop(ctx)
		if err := <-ended; !errors.Is(err, net.ErrClosed) {
			t.Errorf("serve: %v", err)
		}
		wait.NoError(t, "the account to be empty", func() error {
			if left := s.intake.Stats(); left.Used != 0 || left.Waiting != 0 {
				return fmt.Errorf("%+v", left)
			}
			return nil
		})
	})
	return s
}

func (s *server) dial(t *testing.T) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient(s.address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(2*maxMessage)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func TestUnary(t *testing.T) {
	s := start(t, nil)
	client := pb.NewKVClient(s.dial(t))
	for _, size := range []int{0, 1, 100, 16 << 10, 64 << 10, 1 << 20, 5 << 20, 100} {
		value := bytes.Repeat([]byte("v"), size)
		for _, options := range [][]grpc.CallOption{nil, {grpc.UseCompressor(gzip.Name)}} {
			response, err := client.Put(t.Context(), &pb.PutRequest{Key: []byte("k"), Value: value}, options...)
			if err != nil || !bytes.Equal(response.GetPrevKv().GetValue(), value) {
				t.Errorf("%d bytes, %d options: %v", size, len(options), err)
			}
		}
	}
}

func TestErrors(t *testing.T) {
	s := start(t, nil)
	client := pb.NewKVClient(s.dial(t))
	for name, test := range map[string]struct {
		request *pb.PutRequest
		code    codes.Code
		text    string
	}{
		"of the method": {request: &pb.PutRequest{Key: []byte("fail")}, code: codes.NotFound, text: "not found: 100 % ä\n"},
		"too large":     {request: &pb.PutRequest{Value: make([]byte, maxMessage)}, code: codes.ResourceExhausted, text: "grpc: received message larger than max"},
	} {
		_, err := client.Put(t.Context(), test.request)
		if got := status.Convert(err); got.Code() != test.code || !strings.HasPrefix(got.Message(), test.text) {
			t.Errorf("%s: %v, want %v %q", name, err, test.code, test.text)
		}
	}
	if _, err := client.Range(t.Context(), &pb.RangeRequest{}); status.Code(err) != codes.Unimplemented {
		t.Errorf("a method for others: %v", err)
	}
}

func TestContext(t *testing.T) {
	s := start(t, nil)
	client := pb.NewKVClient(s.dial(t))
	for _, color := range []string{"red", "blue", "red"} {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "color", color)
		response, err := client.Put(ctx, &pb.PutRequest{Key: []byte("who")})
		if err != nil || string(response.GetPrevKv().GetValue()) != color || !strings.HasPrefix(string(response.GetPrevKv().GetKey()), "127.0.0.1:") {
			t.Errorf("%s: %v %v", color, response, err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		_, err := client.Put(ctx, &pb.PutRequest{Key: []byte("wait")})
		ended <- err
	}()
	handler := <-s.waiting
	cancel()
	if err := <-ended; status.Code(err) != codes.Canceled {
		t.Errorf("a canceled request: %v", err)
	}
	select {
	case <-handler.Done():
	case <-time.After(10 * time.Second):
		t.Error("the handler of a canceled request goes on")
	}
	ctx, cancel = context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	if _, err := client.Put(ctx, &pb.PutRequest{Key: []byte("wait")}); status.Code(err) != codes.DeadlineExceeded {
		t.Errorf("a late response: %v", err)
	}
	if _, ok := (<-s.waiting).Deadline(); !ok {
		t.Error("the handler does not know the deadline")
	}
}

func TestStreams(t *testing.T) {
	t.Run("own", func(t *testing.T) { testStream(t, start(t, nil)) })
	t.Run("of others", func(t *testing.T) {
		testStream(t, start(t, func(config *rpcserver.Config) { clear(config.Streams) }))
	})
}

func testStream(t *testing.T, s *server) {
	t.Helper()
	stream, err := pb.NewWatchClient(s.dial(t)).Watch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		key := bytes.Repeat([]byte("k"), i*i*50)
		if err := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{WatchId: int64(i), Key: key}}}); err != nil {
			t.Fatal(err)
		}
		response, err := stream.Recv()
		if err != nil || response.GetWatchId() != int64(i) || len(response.GetCancelReason()) != len(key) {
			t.Fatalf("response %d: %v", i, err)
		}
	}
	if err := stream.CloseSend(); err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Recv(); status.Code(err) != codes.Aborted || status.Convert(err).Message() != "ended: EOF" {
		t.Errorf("the end of the stream: %v", err)
	}
}

// Many clients share connections, cancel some requests, and get their own responses.
func TestManyRequests(t *testing.T) {
	s := start(t, nil)
	var clients sync.WaitGroup
	for c := range 4 {
		conn := s.dial(t)
		for part := range 25 {
			clients.Go(func() {
				client := pb.NewKVClient(conn)
				random := rand.New(rand.NewPCG(uint64(c), uint64(part)))
				for i := range tier.Sample(200) {
					key := fmt.Sprint(c, "/", part, "/", i)
					value := strings.Repeat("x", random.IntN(1<<random.IntN(17)))
					ctx, cancel := context.WithCancel(t.Context())
					if random.IntN(10) == 0 {
						go cancel()
					}
					response, err := client.Put(ctx, &pb.PutRequest{Key: []byte(key), Value: []byte(value)})
					if err != nil && status.Code(err) != codes.Canceled || err == nil && (string(response.GetPrevKv().GetKey()) != key || string(response.GetPrevKv().GetValue()) != value) {
						t.Errorf("%s: %v", key, err)
					}
					cancel()
				}
			})
		}
	}
	clients.Wait()
}
