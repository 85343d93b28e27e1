package remote

import (
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"muster/templates/shellword"
)

// TestMain lets this program be a ProxyCommand, too.
func TestMain(m *testing.M) {
	if address := os.Getenv("MUSTER_TEST_RELAY"); address != "" {
		relay(address)
		return
	}
	m.Run()
}

func relay(address string) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		panic(err)
	}
	go func() { _, _ = io.Copy(conn, os.Stdin) }()
	_, _ = io.Copy(os.Stdout, conn)
}

func TestProxyCommand(t *testing.T) {
	w := newWorkstation(t)
	_, target := pinned(t, w)
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	w.write("config", `
Host relayed
  HostName 127.0.0.1
  ProxyCommand env MUSTER_TEST_RELAY=%h:%p `+shellword.Script(program)+`
Host broken
  ProxyCommand sh -c 'echo "no way to %h" >&2; exit 1'
`)
	target.Address = "relayed"
	h := dialed(t, w, target)
	if result, err := h.Run(testContext(t), Command{Label: "test", Script: "echo hello"}); err != nil || result.Stdout != "hello\n" {
		t.Errorf("%q, %v", result.Stdout, err)
	}
	if err := h.Close(); err != nil {
		t.Error(err)
	}
	target.Address = "broken"
	if _, err := w.dialer().Dial(testContext(t), target); err == nil || !strings.Contains(err.Error(), "no way to broken") || !strings.Contains(hintOf(err), "ProxyCommand") {
		t.Errorf("error %v, hint %q", err, hintOf(err))
	}
}
