package proxy_test

import (
	"bufio"
	"fmt"
	"net"
	"testing"
	"time"

	"muster/kvserver/test/chaos/proxy"
	"muster/kvserver/test/support/loopback"
)

// echo returns the address of a server that sends lines back.
func echo(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				for lines := bufio.NewScanner(conn); lines.Scan(); {
					fmt.Fprintln(conn, lines.Text())
				}
			}()
		}
	}()
	return listener.Addr().String()
}

func TestLines(t *testing.T) {
	network := proxy.New(func(net.Conn, []byte) (string, error) { return "a", nil })
	defer network.Close()
	front := loopback.Address(t)
	if err := network.Listen("b", front, echo(t)); err != nil {
		t.Fatal(err)
	}
	conn, err := net.Dial("tcp", front)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	answers := bufio.NewReader(conn)
	answered := func(within time.Duration) bool {
		_ = conn.SetReadDeadline(time.Now().Add(within))
		_, err := answers.ReadString('\n')
		return err == nil
	}
	there, back := proxy.Line{From: "a", To: "b"}, proxy.Line{From: "b", To: "a"}
	for _, cut := range []proxy.Line{there, back} {
		fmt.Fprintln(conn, "hello")
		if !answered(5 * time.Second) {
			t.Fatal("no answer on a whole line")
		}
		network.Set(cut, proxy.Quality{Cut: true})
		fmt.Fprintln(conn, "hello")
		if answered(100 * time.Millisecond) {
			t.Errorf("an answer although %v is cut", cut)
		}
		network.Heal()
		if !answered(5 * time.Second) {
			t.Errorf("what was sent while %v was cut does not arrive afterwards", cut)
		}
	}
	network.Set(there, proxy.Quality{Delay: 200 * time.Millisecond})
	sent := time.Now()
	fmt.Fprintln(conn, "hello")
	if !answered(5*time.Second) || time.Since(sent) < 200*time.Millisecond {
		t.Errorf("a delayed answer comes after %v", time.Since(sent))
	}
	network.Reset("a", "b")
	if answered(5 * time.Second) {
		t.Error("the connection outlives a reset")
	}
}
