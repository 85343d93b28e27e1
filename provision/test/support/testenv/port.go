package testenv

import (
	"runtime"
	"syscall"
	"testing"
)

// LocalPort returns a port of 127.0.0.1 on which nothing listens, for a server that must be localhost.
// Other servers use loopback.Address. A bound socket keeps Linux from giving the port away until
// the test ends. The server must set SO_REUSEADDR, as sshd and Go do.
func LocalPort(t testing.TB) int {
	t.Helper()
	syscall.ForkLock.RLock()
	socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(socket)
	}
	syscall.ForkLock.RUnlock()
	must := func(err error) {
		if err != nil {
			t.Fatalf("reserve a port: %v", err)
		}
	}
	must(err)
	must(syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1))
	must(syscall.Bind(socket, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	bound, err := syscall.Getsockname(socket)
	must(err)
	if runtime.GOOS == "linux" {
		t.Cleanup(func() { must(syscall.Close(socket)) })
	} else { // other systems would refuse the port to the server, too
		must(syscall.Close(socket))
	}
	return bound.(*syscall.SockaddrInet4).Port
}
