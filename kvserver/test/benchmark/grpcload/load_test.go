package grpcload

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// server counts what it is asked, and fails a request.
type server struct {
	pb.UnimplementedKVServer
	failing atomic.Int64
	asked   atomic.Int64
}

func (s *server) Range(_ context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	if string(r.Key) != "a key" {
		return nil, status.Error(codes.InvalidArgument, "another key")
	}
	if s.asked.Add(1) == s.failing.Load() {
		return nil, status.Error(codes.Unavailable, "not now")
	}
	return &pb.RangeResponse{Kvs: []*mvccpb.KeyValue{{Key: r.Key, Value: make([]byte, 1000)}}}, nil
}

func TestLoad(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s, served := grpc.NewServer(), &server{}
	pb.RegisterKVServer(s, served)
	go func() { _ = s.Serve(listener) }()
	defer s.Stop()
	load := Load{
		Endpoints: []string{listener.Addr().String()}, Conns: 3, Streams: 7, Total: 5000, Method: pb.KV_Range_FullMethodName,
		Request: func(buffer []byte) []byte {
			buffer, err := proto.MarshalOptions{}.MarshalAppend(buffer, &pb.RangeRequest{Key: []byte("a key")})
			if err != nil {
				t.Error(err)
			}
			return buffer
		},
		Least: 1000,
	}
	result, err := load.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if asked := served.asked.Load(); asked != int64(load.Total) || result.PerSecond <= 0 || result.P99 <= 0 {
		t.Errorf("%d requests arrived, %+v", asked, result)
	}

	served.failing.Store(served.asked.Load() + 2500)
	if _, err := load.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "status 14") {
		t.Errorf("a failed request: %v", err)
	}
	load.Least = 2000
	if _, err := load.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "at least 2000") {
		t.Errorf("a short response: %v", err)
	}
}
