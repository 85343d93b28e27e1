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

	"muster/kvserver/internal/api/slowperiod"
	"muster/kvserver/report"
)

func TestWhichRequestsBeginASlowPeriod(t *testing.T) {
	for _, c := range []struct {
		method   string
		expected time.Duration
		response any
		want     report.SlowCause
	}{
		{pb.KV_Put_FullMethodName, time.Hour, nil, ""},
		{"/v3lockpb.Lock/Lock", -1, nil, ""},
		{pb.KV_Txn_FullMethodName, -1, &pb.TxnResponse{Responses: []*pb.ResponseOp{{}}}, report.SlowUnknown},
		{pb.KV_DeleteRange_FullMethodName, -1, &pb.DeleteRangeResponse{Deleted: 5000}, report.SlowLargeRequest},
	} {
		logger := slog.New(slog.DiscardHandler)
		periods := slowperiod.New(func(time.Time) (report.SlowCause, string) { return report.SlowUnknown, "" }, logger)
		requests := &slowRequests{expected: c.expected, periods: periods, logger: logger, client: someUsers(t).clientName}
		_, _ = requests.watch(t.Context(), nil, &grpc.UnaryServerInfo{FullMethod: c.method}, func(context.Context, any) (any, error) { return c.response, nil })
		if got := append(periods.Periods(), report.SlowPeriod{})[0].Cause; got != c.want {
			t.Errorf("%s: cause %q, want %q", c.method, got, c.want)
		}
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
		requests := &slowRequests{expected: -1, logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})), client: someUsers(t).clientName}
		_, _ = requests.watch(c.ctx, c.request, &grpc.UnaryServerInfo{}, func(context.Context, any) (any, error) { return nil, nil })
		if got := log.String(); !strings.Contains(got, "expected=-1ns "+c.want+" bytes=") || strings.Contains(got, "secret") {
			t.Errorf("got %swant %s", got, c.want)
		}
	}
}
