package replica

import (
	"errors"
	"net"
	"testing"
)

func TestARemovedMemberIsNotDialledAgain(t *testing.T) {
	p, at := newPeers(nil), []string{"http://127.0.0.1:1"}
	defer p.close()
	if _, err := p.conn(7, at); err != nil {
		t.Fatal(err)
	}
	p.forget(7)
	if _, err := p.conn(7, at); !errors.Is(err, net.ErrClosed) || len(p.conns) > 0 {
		t.Errorf("%d connections, error %v", len(p.conns), err)
	}
}
