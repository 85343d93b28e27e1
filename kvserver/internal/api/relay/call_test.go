package relay

import (
	"context"
	"errors"
	"io"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

func TestNoErrorOfTheConnectionLetsAClientRepeatAWrite(t *testing.T) {
	for _, test := range []struct{ got, want error }{
		{status.Error(codes.Unavailable, "there is no connection available"), ErrUnknown},
		{status.Error(codes.Canceled, "grpc: the client connection is closing"), ErrUnknown},
		{status.Error(codes.Internal, "stream terminated by RST_STREAM"), ErrUnknown},
		{io.EOF, ErrUnknown},
		{rpctypes.ErrGRPCStopped, ErrUnknown},
		{rpctypes.ErrGRPCNoLeader, rpctypes.ErrGRPCNoLeader},
		{rpctypes.ErrGRPCNoSpace, rpctypes.ErrGRPCNoSpace},
	} {
		if err := forClient(t.Context(), test.got); !errors.Is(err, test.want) {
			t.Errorf("%v becomes %v, want %v", test.got, err, test.want)
		}
	}
}

func TestCallerArrivesUnchanged(t *testing.T) {
	for _, sent := range []Caller{{}, {HasToken: true}, {Token: "t.1", HasToken: true, User: "é\n", AuthRevision: 7, Address: "[::1]:9", Revision: 12}} {
		md, _ := metadata.FromOutgoingContext(sent.attach(t.Context()))
		if got := CallerOf(metadata.NewIncomingContext(context.Background(), md)); got != sent {
			t.Errorf("%+v arrives as %+v", sent, got)
		}
	}
}
