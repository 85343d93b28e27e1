package peerport

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"syscall"
	"testing"

	"muster/kvserver/test/support/wait"
)

func TestStandbyReplacesOnlyAnUnansweredDial(t *testing.T) {
	t.Parallel()
	certs := makeCertificates(t)
	errStranger := errors.New("no member")
	member := func(name string, id uint64) *Port {
		pair := certs.own.Hosts[name].Peer
		serverTLS, clientTLS := configs(t, certs.own.CA, &pair)
		port, _ := open(t, Config{Cluster: 7, Member: id, ServerTLS: serverTLS, ClientTLS: clientTLS, Authorize: func(c *x509.Certificate) error {
			if c.Subject.CommonName == "stranger" {
				return errStranger
			}
			return nil
		}})
		return port
	}
	leader, follower := member("m2", 2), member("m1", 1)
	if _, err := leader.DialStandby(t.Context(), member("stranger", 1).Addr().String(), 1); !errors.Is(err, errStranger) {
		t.Errorf("to a stranger: %v", err)
	}
	for name, dial := range map[string]func(context.Context) (net.Conn, error){
		"rejected": func(context.Context) (net.Conn, error) {
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		},
		"dropped": func(ctx context.Context) (net.Conn, error) { <-ctx.Done(); return nil, ctx.Err() },
	} {
		offered, err := leader.DialStandby(t.Context(), follower.Addr().String(), 1)
		if err != nil {
			t.Fatal(err)
		}
		go leader.ServeStandby(t.Context(), offered, 1)
		echo(t, leader, RPC)
		wait.Eventually(t, "a standby connection", func() bool { _, ok := follower.standby.Load(uint64(2)); return ok })
		if _, err := follower.DialOrStandby(t.Context(), 2, func(context.Context) (net.Conn, error) { return nil, ErrRefused }); !errors.Is(err, ErrRefused) {
			t.Fatalf("after a refusal: %v", err)
		}
		conn, err := follower.DialOrStandby(t.Context(), 2, dial)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		checkEcho(t, conn)
		_ = conn.Close()
	}
}
