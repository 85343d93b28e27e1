package kvserver

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"muster/kvserver/test/support/loopback"
)

func TestMetricsPortClosesItsOldestConnections(t *testing.T) {
	t.Parallel()
	config, address := single(t), loopback.Address(t)
	config.ListenMetricsURLs = []string{"http://" + address}
	running(t, config)
	var held []net.Conn
	for range maxProbeConns + 1 {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		_ = conn.SetDeadline(time.Now().Add(time.Minute)) // far less than the idle timeout
		fmt.Fprint(conn, "GET /livez HTTP/1.1\r\nHost: a\r\n\r\n")
		if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, " 200 ") {
			t.Fatalf("connection %d: %q, %v", len(held), line, err)
		}
		held = append(held, conn)
	}
	if _, err := io.Copy(io.Discard, held[0]); err != nil {
		t.Errorf("the oldest connection is still open: %v", err)
	}
}
