package main

import (
	"fmt"
	"net"
	"path/filepath"
	"testing"
	"time"
)

func TestProgressExtendsTheTimeout(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "n")
	systemd, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	t.Setenv("NOTIFY_SOCKET", socket)
	var passedOn, microseconds int64
	extendTimeout(func(done, _ int64) { passedOn = done })(1, 2)
	message := make([]byte, 100)
	systemd.SetReadDeadline(time.Now().Add(time.Minute))
	n, _, err := systemd.ReadFrom(message)
	fmt.Sscanf(string(message[:n]), "EXTEND_TIMEOUT_USEC=%d", &microseconds)
	if err != nil || microseconds < unitPatience.Microseconds() || passedOn != 1 {
		t.Errorf("systemd got %q, and the next function %d bytes: %v", message[:n], passedOn, err)
	}
}
