package kvserver

import (
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"sync"
)

// maxProbeConns is a part of the descriptors that maxClients reserves.
const maxProbeConns = 32

// probeConns limits the connections of a metrics port, which needs no certificate. It closes the one
// that was used least recently: a probe of the kubelet that had to wait behind them would end the member.
type probeConns struct {
	mu    sync.Mutex
	byUse []net.Conn
}

func (p *probeConns) note(conn net.Conn, state http.ConnState) {
	if secured, ok := conn.(*tls.Conn); ok { // its Close can wait for the client
		conn = secured.NetConn()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	at := slices.Index(p.byUse, conn)
	if at >= 0 {
		p.byUse = slices.Delete(p.byUse, at, at+1)
	}
	if state == http.StateNew || at >= 0 && state != http.StateClosed {
		p.byUse = append(p.byUse, conn)
	}
	if len(p.byUse) > maxProbeConns {
		_ = p.byUse[0].Close() // its handler reports nothing either
		p.byUse = slices.Delete(p.byUse, 0, 1)
	}
}
