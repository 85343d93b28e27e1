package kvserver

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/kvserver/test/support/loopback"
)

func TestMetricsPortLimitsItsConnections(t *testing.T) {
	t.Parallel()
	config, address := single(t), loopback.Address(t)
	config.ListenMetricsURLs = []string{"http://" + address}
	running(t, config)
	closed := make(chan error, maxProbeConns+1)
	for i := range maxProbeConns + 1 {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		_ = conn.SetDeadline(time.Now().Add(time.Minute)) // far less than the idle timeout
		fmt.Fprint(conn, "GET /livez HTTP/1.1\r\nHost: a\r\n\r\n")
		if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, " 200 ") {
			t.Fatalf("connection %d: %q, %v", i, line, err)
		}
		go func() {
			_, err := io.Copy(io.Discard, conn)
			closed <- err
		}()
	}
	// The server notes the end of a request after its answer, so the client cannot know which one is the oldest.
	if err := <-closed; err != nil {
		t.Errorf("all connections are still open: %v", err)
	}
}

// closable is a connection that only records its end.
type closable struct {
	net.Conn
	closed bool
}

func (c *closable) Close() error {
	c.closed = true
	return nil
}

func TestProbeConnsCloseTheLeastRecentlyUsed(t *testing.T) {
	var limit probeConns
	var conns []*closable
	open := func(wantClosed ...int) {
		t.Helper()
		conns = append(conns, &closable{})
		limit.note(conns[len(conns)-1], http.StateNew)
		for i, conn := range conns {
			if conn.closed != slices.Contains(wantClosed, i) {
				t.Fatalf("connection %d of %d: closed is %v", i, len(conns), conn.closed)
			}
		}
	}
	for range maxProbeConns {
		open()
	}
	limit.note(conns[0], http.StateActive)
	open(1)
	limit.note(conns[1], http.StateIdle)   // a late report does not give it a place again
	limit.note(conns[5], http.StateClosed) // its client has left, which frees a place
	open(1)
	open(1, 2)
}
