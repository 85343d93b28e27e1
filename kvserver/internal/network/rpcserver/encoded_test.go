package rpcserver_test

import (
	"bytes"
	"context"
	"strconv"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"muster/kvserver/internal/network/rpcserver"
	"muster/kvserver/test/support/randomtest"
)

// Responses of all sizes arrive as they were encoded, also at the same time on one connection, and when
// others are canceled.
func TestEncodedResponse(t *testing.T) {
	random := randomtest.New(t)
	want := map[string]*pb.RangeResponse{"plain": {Count: 3, More: true}}
	for i, sizes := range [][2]int{{0, 0}, {1, 10}, {10, 1000}, {100, 5000}, {300, 20_000}, {3, 100_000}, {1, 3 << 20}} {
		response := &pb.RangeResponse{Count: int64(i)}
		for range sizes[0] {
			value := bytes.Repeat([]byte{byte(random.IntN(256))}, 1+random.IntN(sizes[1]))
			response.Kvs = append(response.Kvs, &mvccpb.KeyValue{Key: []byte("k"), Value: value})
		}
		want[strconv.Itoa(i)] = response
	}
	s := start(t, func(config *rpcserver.Config) {
		rpcserver.Handle(config.Methods, pb.KV_Range_FullMethodName, nil, func(_ context.Context, r *pb.RangeRequest) (any, error) {
			response := want[string(r.GetKey())]
			if string(r.GetKey()) == "plain" {
				return response, nil
			}
			encoded := rpcserver.NewEncoded()
			for range 2 { // only the second time counts
				encoded.Reset()
				for _, kv := range response.GetKvs() {
					data, err := proto.Marshal(kv)
					if err != nil {
						return nil, err
					}
					encoded.Add(protowire.Number(2), data)
				}
			}
			return encoded, encoded.Merge(&pb.RangeResponse{Count: response.GetCount()})
		})
	})
	client := pb.NewKVClient(s.dial(t))
	var asking errgroup.Group
	for key, response := range want {
		for round := range 10 {
			asking.Go(func() error {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if round%3 == 0 {
					go cancel()
				}
				got, err := client.Range(ctx, &pb.RangeRequest{Key: []byte(key)}, grpc.MaxCallRecvMsgSize(100<<20))
				if round%3 != 0 && (err != nil || !proto.Equal(got, response)) {
					t.Errorf("%s: %d keys, %v; want %d", key, len(got.GetKvs()), err, len(response.GetKvs()))
				}
				return nil
			})
		}
	}
	_ = asking.Wait() // no error is returned
}
