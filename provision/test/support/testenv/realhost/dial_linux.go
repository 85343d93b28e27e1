package realhost

import (
	"context"
	"net"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// Dial connects to an IP address and a port as a program on the host does.
func (h *Host) Dial(ctx context.Context, address string) (net.Conn, error) {
	return inNetwork(h, func() (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", address) })
}

// Listen opens a port of the host. It stays open while the power is off.
func (h *Host) Listen(address string) (net.Listener, error) {
	return inNetwork(h, func() (net.Listener, error) { return net.Listen("tcp", address) })
}

func inNetwork[Socket any](h *Host, open func() (Socket, error)) (socket Socket, err error) {
	namespace, err := os.Open("/run/netns/" + h.link)
	if err != nil {
		return socket, err
	}
	defer namespace.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // for good, so that the thread ends with this goroutine
		if err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err == nil {
			socket, err = open()
		}
	}()
	<-done
	return socket, err
}
