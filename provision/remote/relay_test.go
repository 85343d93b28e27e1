package remote

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"muster/provision/test/support/testenv"
)

func TestRelayWithOneSessionPerConnection(t *testing.T) {
	testenv.Need(t, "bash")
	h, s := testHost(t)
	s.noForwarding.Store(true)
	s.oneSession.Store(true)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close() //nolint:errcheck // the test is over
	open := func() (client, server net.Conn) {
		client, err := h.DialContext(testContext(t), "tcp", listener.Addr().String())
		if err == nil {
			server, err = listener.Accept()
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = client.Close(), server.Close() })
		return client, server
	}
	client1, server1 := open()
	client2, server2 := open()
	data := make([]byte, 3<<20)
	_, _ = rand.Read(data)
	for name, ends := range map[string][2]net.Conn{"to the server": {client1, server1}, "to the client": {server2, client2}} {
		go func() { _, _ = ends[0].Write(data) }()
		got := make([]byte, len(data))
		if _, err := io.ReadFull(ends[1], got); err != nil || !bytes.Equal(got, data) {
			t.Fatalf("%s: the data differs: %v", name, err)
		}
		_ = ends[0].Close()
		if _, err := ends[1].Read(got); !errors.Is(err, io.EOF) {
			t.Errorf("%s: %v after the other end was closed", name, err)
		}
	}

	_ = listener.Close()
	var failed *ssh.OpenChannelError
	if _, err := h.DialContext(testContext(t), "tcp", listener.Addr().String()); !errors.As(err, &failed) || failed.Message != "Connection refused" {
		t.Errorf("without a listener: %v", err)
	}

	// The further connection could have held the lock.
	_ = h.conns.all()[1].Close()
	_ = h.client.Wait()
	if _, err := h.Run(testContext(t), Command{Script: "true"}); !errors.Is(err, ErrConnectionLost) {
		t.Errorf("after the loss of one connection: %v", err)
	}
}

func TestRelayWhenOnlySSHDMayNotConnect(t *testing.T) {
	testenv.Need(t, "bash")
	h, s := testHost(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close() //nolint:errcheck // the test is over
	const closed = "127.0.0.1:1"
	for _, confined := range []bool{false, true} {
		s.confined.Store(confined)
		conn, err := h.DialContext(testContext(t), "tcp", listener.Addr().String())
		if err != nil {
			t.Fatalf("confined %v: %v", confined, err)
		}
		_ = conn.Close()
		_, err = h.DialContext(testContext(t), "tcp", closed)
		if _, relayed := h.relayed.Load(closed); err == nil || !strings.Contains(err.Error(), "refused") || relayed != confined {
			t.Errorf("confined %v: a closed port gives %v, relayed %v", confined, err, relayed)
		}
	}

	h, s = testHost(t)
	s.confined.Store(true)
	if h.relay = ""; h.CanDial(testContext(t), closed) {
		t.Error("a host without bash and busybox counts as usable")
	}
}
