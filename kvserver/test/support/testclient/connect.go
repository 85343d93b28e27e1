// Package testclient has the clients of the tests of a whole member. It does not import kvserver,
// so the tests inside that package can use it, too.
package testclient

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// Connect returns a connection without TLS that ends with the test.
func Connect(t *testing.T, address string) *grpc.ClientConn {
	t.Helper()
	return connect(t, address, insecure.NewCredentials())
}

// ConnectTLS returns a client that has not logged in.
func ConnectTLS(t *testing.T, address string, config *tls.Config) Person {
	t.Helper()
	return Person{T: t, Conn: connect(t, address, credentials.NewTLS(config))}
}

func connect(t *testing.T, address string, secure credentials.TransportCredentials) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(secure), grpc.WithDefaultCallOptions(grpc.MaxCallSendMsgSize(16<<20)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// Must makes a call that must succeed.
func Must[Q, R any](t *testing.T, method func(context.Context, Q, ...grpc.CallOption) (R, error), request Q) R {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	response, err := method(ctx, request)
	if err != nil {
		t.Fatalf("%v: %v", request, err)
	}
	return response
}

// Fetch returns the body of a page, which must have the status 200.
func Fetch(t *testing.T, url string) []byte {
	t.Helper()
	response, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s %v", url, response.Status, err)
	}
	return body
}
