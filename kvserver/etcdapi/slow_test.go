package etcdapi

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"log/slog"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// A slow request is logged, without its value; of many at once, one.
func TestSlowRequestsAreLogged(t *testing.T) {
	var log bytes.Buffer
	requests := &slowRequests{expected: time.Hour, logger: slog.New(slog.NewTextHandler(&log, nil)), client: someUsers(t).clientName}
	call := func() {
		_, _ = requests.watch(t.Context(), &pb.PutRequest{Key: []byte("a-key"), Value: []byte("a-secret")}, &grpc.UnaryServerInfo{FullMethod: "/put"}, func(context.Context, any) (any, error) { return nil, nil })
	}
	call()
	if log.Len() > 0 {
		t.Errorf("a quick request is logged: %s", &log)
	}
	requests.expected = -1
	call()
	if !strings.Contains(log.String(), "method=/put") || strings.Contains(log.String(), "a-secret") {
		t.Errorf("said %s", &log)
	}
	requests.quiet.Store(time.Now().Add(time.Hour).UnixNano())
	call()
	call()
	requests.quiet.Store(0)
	call()
	if n := strings.Count(log.String(), "slow request"); n != 2 || !strings.Contains(log.String(), "others-not-logged=2") {
		t.Errorf("said %d times: %s", n, &log)
	}
}

func TestSlowRequestNamesKeysAndClient(t *testing.T) {
	certificate := credentials.TLSInfo{State: tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{Subject: pkix.Name{CommonName: "apiserver"}}}}}}
	certified := peer.NewContext(t.Context(), &peer.Peer{AuthInfo: certificate})
	put := &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("p"), Value: []byte("secret")}}}
	nested := &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Failure: []*pb.RequestOp{put, put}}}}
	compare := []*pb.Compare{{Key: []byte("c"), TargetUnion: &pb.Compare_Value{Value: []byte("secret")}}}
	for _, c := range []struct {
		ctx     context.Context
		request any
		want    string
	}{
		{certified, &pb.RangeRequest{Key: []byte("/pods/"), RangeEnd: []byte("/pods0")}, "key=/pods/ range-end=/pods0 client=apiserver"},
		{showing(t, "u.2"), &pb.DeleteRangeRequest{Key: []byte("\x1b\xff\n")}, `key=\x1b\xff\n client=u`},
		{metadata.NewIncomingContext(certified, metadata.Pairs(gatewayHeader, "*")), put.GetRequestPut(), `key=p client="JSON gateway"`},
		{t.Context(), &pb.TxnRequest{Compare: compare, Success: []*pb.RequestOp{nested}}, "key=p operations=2"},
		{t.Context(), &pb.TxnRequest{Compare: compare}, "key=c"},
		{t.Context(), &pb.PutRequest{Key: bytes.Repeat([]byte("k"), 9999)}, "key=" + strings.Repeat("k", loggedKeyBytes) + "..."},
		{certified, &pb.AuthenticateRequest{Password: "secret"}, "client=apiserver"},
	} {
		var log bytes.Buffer
		requests := &slowRequests{expected: -1, logger: slog.New(slog.NewTextHandler(&log, nil)), client: someUsers(t).clientName}
		_, _ = requests.watch(c.ctx, c.request, &grpc.UnaryServerInfo{}, func(context.Context, any) (any, error) { return nil, nil })
		if got := log.String(); !strings.Contains(got, "expected=-1ns "+c.want+" bytes=") || strings.Contains(got, "secret") {
			t.Errorf("got %swant %s", got, c.want)
		}
	}
}
