package conformance

import (
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/summerwind/h2spec"
	"github.com/summerwind/h2spec/config"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/interop"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"

	"muster/kvserver/internal/network/rpcserver"
)

func serve(t *testing.T, config rpcserver.Config) *net.TCPAddr {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	config.MaxMessage, config.MaxHeader = 4<<20, 1<<20
	server := rpcserver.New(config)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		server.Stop(ctx)
	})
	return listener.Addr().(*net.TCPAddr)
}

func TestHTTP2(t *testing.T) {
	address := serve(t, rpcserver.Config{MaxStreams: 100, Others: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		_, _ = fmt.Fprint(w, "hello")
	})})
	ok, err := h2spec.Run(&config.Config{
		Host: address.IP.String(), Port: address.Port, Path: "/", Timeout: 5 * time.Second, MaxHeaderLen: 4000, Strict: true,
	})
	if err != nil || !ok {
		t.Errorf("h2spec found deviations: %v", err)
	}
}

// Every test of the suite runs with the methods served by rpcserver itself, and by grpc-go behind it.
func TestGRPC(t *testing.T) {
	for _, own := range []bool{true, false} {
		others, service := grpc.NewServer(), interop.NewTestServer()
		testgrpc.RegisterTestServiceServer(others, service)
		config := rpcserver.Config{MaxStreams: math.MaxUint32, Others: others, Methods: rpcserver.Methods{}, Streams: rpcserver.Streams{}}
		if own {
			description := &testgrpc.TestService_ServiceDesc
			config.Methods.Add(description, service, nil, "EmptyCall", "UnaryCall")
			for _, stream := range description.Streams {
				if !slices.Contains([]string{"HalfDuplexCall"}, stream.StreamName) {
					config.Streams.Add(description, service, nil, stream.StreamName)
				}
			}
		}
		conn, err := grpc.NewClient(serve(t, config).String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		client := testgrpc.NewTestServiceClient(conn)
		for name, test := range map[string]func(context.Context, testgrpc.TestServiceClient, ...grpc.CallOption){
			"empty_unary": interop.DoEmptyUnaryCall, "large_unary": interop.DoLargeUnaryCall,
			"client_streaming": interop.DoClientStreaming, "server_streaming": interop.DoServerStreaming,
			"ping_pong": interop.DoPingPong, "empty_stream": interop.DoEmptyStream,
			"timeout_on_sleeping_server": interop.DoTimeoutOnSleepingServer,
			"cancel_after_begin":         interop.DoCancelAfterBegin, "cancel_after_first_response": interop.DoCancelAfterFirstResponse,
			"custom_metadata": interop.DoCustomMetadata, "status_code_and_message": interop.DoStatusCodeAndMessage,
			"special_status_message": interop.DoSpecialStatusMessage,
		} {
			t.Run(fmt.Sprint(name, "/own=", own), func(t *testing.T) { test(t.Context(), client) })
		}
		interop.DoUnimplementedService(t.Context(), testgrpc.NewUnimplementedServiceClient(conn))
		interop.DoUnimplementedMethod(t.Context(), conn)
		if err := conn.Close(); err != nil {
			t.Error(err)
		}
	}
}
