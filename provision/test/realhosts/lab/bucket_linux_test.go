package lab

import (
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"muster/provision/test/support/testenv/realhost"
)

// s3 is an S3 store that the hosts reach.
type s3 struct {
	endpoint string
	away     atomic.Bool // every request fails
}

func startS3(t testing.TB) *s3 {
	t.Helper()
	backend := s3mem.New()
	if err := backend.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}
	store, handler := &s3{}, gofakes3.New(backend).Server()
	listener, err := net.Listen("tcp", realhost.WorkstationAddress+":0")
	if err != nil {
		t.Fatal(err)
	}
	store.endpoint = "http://" + listener.Addr().String()
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if store.away.Load() {
			panic(http.ErrAbortHandler)
		}
		handler.ServeHTTP(w, r)
	})}
	go server.Serve(listener) //nolint:errcheck // it ends with the test
	t.Cleanup(func() { _ = server.Close() })
	return store
}
