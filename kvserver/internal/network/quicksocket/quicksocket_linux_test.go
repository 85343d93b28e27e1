package quicksocket

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"golang.org/x/net/nettest"
)

func pair() (near, far net.Conn, stop func(), err error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, nil, err
	}
	defer listener.Close()
	if near, err = net.Dial("tcp", listener.Addr().String()); err != nil {
		return nil, nil, nil, err
	}
	far, err = listener.Accept()
	return Of(near), Of(far), func() { near.Close(); far.Close() }, err
}

func TestIsAConnection(t *testing.T) { nettest.TestConn(t, pair) }

// The members tell a failed leader from a silent one by these errors.
func TestErrorsOfPackageNet(t *testing.T) {
	near, far, stop, err := pair()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	if err := errors.Join(far.(*socket).SetLinger(0), far.Close()); err != nil {
		t.Fatal(err)
	}
	_, reset := near.Read(make([]byte, 1))
	_, broken := near.Write([]byte{1})
	_, closed := far.Read(make([]byte, 1))
	if !errors.Is(reset, syscall.ECONNRESET) || !errors.Is(broken, syscall.EPIPE) || !errors.Is(closed, net.ErrClosed) {
		t.Errorf("got %v; %v; %v", reset, broken, closed)
	}
}
