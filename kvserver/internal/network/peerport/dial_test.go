package peerport

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"time"

	"muster/kvserver/test/support/loopback"
	"muster/kvserver/test/support/nameserver"
	"muster/kvserver/test/support/wait"
)

func TestSlowLookupIsNoSilence(t *testing.T) {
	const silence = 2 * time.Second
	address := loopback.Address(t)
	server, err := Listen([]string{address}, Config{Cluster: 1, Member: 1, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	echo(t, server, RPC)
	client, _ := open(t, Config{Cluster: 1, Member: 2, Silence: silence})
	nameserver.Use(t, nil)
	connect := net.DefaultResolver.Dial
	net.DefaultResolver.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		<-time.After(silence + silence/10)
		return connect(ctx, network, address)
	}
	_, port, _ := net.SplitHostPort(address)
	wait.NoError(t, "a connection", func() error {
		conn, err := client.Dial(t.Context(), RPC, "member.test.:"+port, 1)
		if err == nil {
			conn.Close()
		}
		return err
	})
}
