package probe

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http/httptest"
	"sync"
	"testing"
	"time"
)

func TestDeliver(t *testing.T) {
	withCertificate := httptest.NewTLSServer(nil)
	defer withCertificate.Close()
	member := &tls.Config{Certificates: withCertificate.TLS.Certificates, ClientAuth: tls.RequireAnyClientCert}
	for name, test := range map[string]struct {
		serve func(*testing.T, net.Conn)
		limit time.Duration
		want  Delivery
	}{
		"a TLS server": {limit: time.Minute, want: Delivered, serve: func(t *testing.T, conn net.Conn) {
			// With another error, musterd logs a warning.
			if err := tls.Server(conn, member).Handshake(); !errors.Is(err, io.EOF) {
				t.Errorf("the handshake ends with %v", err)
			}
		}},
		"a listener without TLS": {limit: 20 * time.Second, want: Delivered, serve: func(_ *testing.T, conn net.Conn) {
			_, _ = io.Copy(io.Discard, conn)
		}},
		"data never arrives": {limit: time.Second, want: Lost, serve: func(t *testing.T, conn net.Conn) {
			if n, _ := io.Copy(io.Discard, conn); n > 1400 {
				<-t.Context().Done()
			}
		}},
		"a frozen process": {limit: 50 * time.Millisecond, serve: func(t *testing.T, _ net.Conn) { <-t.Context().Done() }},
	} {
		t.Run(name, func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			var serving sync.WaitGroup
			t.Cleanup(serving.Wait)
			serving.Go(func() {
				for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
					serving.Go(func() {
						defer conn.Close()
						test.serve(t, conn)
					})
				}
			})
			if got := deliver(t.Context(), new(net.Dialer), l.Addr().String(), test.limit); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}
