package rpcserver_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"
	"golang.org/x/sync/errgroup"

	"muster/kvserver/internal/network/rpcserver"
	"muster/kvserver/test/support/randomtest"
	"muster/kvserver/test/support/wait"
)

// The client sends its requests in turns, so all are half sent before the first one ends.
func TestLargeRequestsWaitInTheClient(t *testing.T) {
	t.Parallel()
	const size, requests, admitted = 2 << 20, 100, 16 // a connection gets half of the limit
	arrived, release := make(chan struct{}, requests), make(chan struct{})
	conn := start(t, func(config *rpcserver.Config) {
		config.Methods["/etcdserverpb.KV/Txn"] = func(context.Context, func(any) error) (any, error) {
			arrived <- struct{}{}
			<-release
			return &pb.TxnResponse{}, nil
		}
	}).dial(t)
	kv, large := pb.NewKVClient(conn), make([]byte, size)
	earlier, err := pb.NewWatchClient(conn).Watch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var all errgroup.Group
	for range requests {
		all.Go(func() error {
			_, err := kv.Txn(t.Context(), &pb.TxnRequest{Compare: []*pb.Compare{{Key: large}}})
			return err
		})
	}
	for range admitted {
		<-arrived
	}
	if _, err := kv.Put(t.Context(), &pb.PutRequest{Key: []byte("small")}); err != nil {
		t.Errorf("a small request: %v", err)
	}
	later, err := pb.NewWatchClient(conn).Watch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, stream := range []pb.Watch_WatchClient{earlier, later} {
		create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte(strings.Repeat("k", 60_000))}}
		if err := stream.Send(&pb.WatchRequest{RequestUnion: create}); err != nil {
			t.Fatal(err)
		}
		if _, err := stream.Recv(); err != nil {
			t.Errorf("a stream beside the waiting requests: %v", err)
		}
	}
	if more := len(arrived); more > 0 {
		t.Errorf("%d requests have arrived", admitted+more)
	}
	close(release)
	if err := all.Wait(); err != nil {
		t.Error(err)
	}
}

// Clients that stop in the middle of large requests take all that the server admits. Another one still gets through.
func TestSlowSendersBlockNobody(t *testing.T) {
	t.Parallel()
	s, random := start(t, nil), randomtest.New(t)
	for range 5 + random.IntN(5) {
		slow := s.raw(t)
		for range 20 + random.IntN(20) {
			id, err := slow.open()
			slow.must(err)
			slow.must(slow.WriteData(id, false, binary.BigEndian.AppendUint32([]byte{0}, uint32(maxMessage/2+random.IntN(maxMessage/2)))))
		}
	}
	wait.NoError(t, "requests to wait", func() error {
		if stats := s.intake.Stats(); stats.Waiting < 50 {
			return fmt.Errorf("%+v", stats)
		}
		return nil
	})
	kv := pb.NewKVClient(s.dial(t))
	if _, err := kv.Put(t.Context(), &pb.PutRequest{Key: []byte("k"), Value: make([]byte, maxMessage/2)}); err != nil {
		t.Error(err)
	}
}

func TestHalfSentRequestsAreBounded(t *testing.T) {
	t.Parallel()
	const frame, enough = 16 << 10, 10_000
	c := start(t, nil).raw(t)
	beginning := append(binary.BigEndian.AppendUint32([]byte{0}, 2*frame), make([]byte, frame-5)...)
	go func() {
		for range enough {
			if id, err := c.open(); err != nil || c.WriteData(id, false, beginning) != nil {
				return
			}
		}
	}()
	for {
		frame, err := c.ReadFrame()
		c.must(err)
		if answer, ok := frame.(*http2.HeadersFrame); ok {
			if open := answer.StreamID / 2; open != 16<<20/8*7/uint32(len(beginning)) {
				t.Errorf("the first refusal comes after %d requests", open)
			}
			return
		}
	}
}
