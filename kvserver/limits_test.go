package kvserver

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"muster/kvserver/test/support/testclient"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// The flags set the limits, and larger requests fail with etcd's errors.
func TestLimitsOfRequests(t *testing.T) {
	t.Parallel()
	config := single(t)
	config.MaxRequestBytes, config.MaxTxnOps = 1000, 2
	address := addressOf(running(t, config))
	kv := pb.NewKVClient(testclient.Connect(t, address))
	put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("k")}}}
	get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("k")}}}
	for name, test := range map[string]struct {
		run  func() error
		want error
	}{
		"small enough": {func() error {
			_, err := kv.Put(t.Context(), &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 800)})
			return err
		}, nil},
		"too large": {func() error {
			_, err := kv.Put(t.Context(), &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 1001)})
			return err
		}, rpctypes.ErrGRPCRequestTooLarge},
		"few enough": {func() error {
			_, err := kv.Txn(t.Context(), &pb.TxnRequest{Success: []*pb.RequestOp{put, get}})
			return err
		}, nil},
		"too many": {func() error {
			_, err := kv.Txn(t.Context(), &pb.TxnRequest{Success: []*pb.RequestOp{get, get, get}})
			return err
		}, rpctypes.ErrGRPCTooManyOps},
	} {
		if err := test.run(); status.Convert(err).Message() != status.Convert(test.want).Message() || status.Code(err) != status.Code(test.want) {
			t.Errorf("%s: %v, want %v", name, err, test.want)
		}
	}
	huge := metadata.AppendToOutgoingContext(t.Context(), "token", strings.Repeat("x", 2<<20))
	if _, err := kv.Range(huge, &pb.RangeRequest{Key: []byte("k")}); status.Code(err) == codes.OK || status.Code(err) == codes.Unknown {
		t.Errorf("a header of 2 MiB: %v", err)
	}
	if _, err := kv.Range(t.Context(), &pb.RangeRequest{Key: []byte("k")}); err != nil {
		t.Errorf("after it: %v", err)
	}
}

// A client that opens more streams than allowed is refused.
func TestLimitOfStreams(t *testing.T) {
	t.Parallel()
	config := single(t)
	config.MaxConcurrentStreams = 2
	conn, err := net.Dial("tcp", running(t, config).clients[0].Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(conn, http2.ClientPreface); err != nil {
		t.Fatal(err)
	}
	framer := http2.NewFramer(conn, conn)
	if err := framer.WriteSettings(); err != nil {
		t.Fatal(err)
	}
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, field := range [][2]string{
		{":method", "POST"}, {":scheme", "http"}, {":path", pb.Watch_Watch_FullMethodName}, {":authority", "x"},
		{"content-type", "application/grpc"}, {"te", "trailers"},
	} {
		if err := encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]}); err != nil {
			t.Fatal(err)
		}
	}
	for stream := range uint32(3) {
		if err := framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 2*stream + 1, BlockFragment: block.Bytes(), EndHeaders: true}); err != nil {
			t.Fatal(err)
		}
	}
	for {
		frame, err := framer.ReadFrame()
		if err != nil {
			t.Fatal(err)
		}
		if reset, ok := frame.(*http2.RSTStreamFrame); ok {
			if reset.StreamID != 5 || reset.ErrCode != http2.ErrCodeRefusedStream {
				t.Errorf("%v", reset)
			}
			return
		}
	}
}

// A target without an order asks for sorted keys, which a stream cannot deliver.
func TestStreamWithSortTarget(t *testing.T) {
	t.Parallel()
	kv := pb.NewKVClient(testclient.Connect(t, addressOf(running(t, single(t)))))
	for _, key := range []string{"b", "a"} {
		if _, err := kv.Put(t.Context(), &pb.PutRequest{Key: []byte(key)}); err != nil {
			t.Fatal(err)
		}
	}
	for limit := range int64(3) {
		stream, err := kv.RangeStream(t.Context(), &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("c"), SortTarget: pb.RangeRequest_MOD, Limit: limit})
		if err != nil {
			t.Fatal(err)
		}
		if response, err := stream.Recv(); status.Code(err) != codes.Unimplemented {
			t.Errorf("limit %d: %v, %v", limit, response, err)
		}
	}
}
