package simulated

import (
	"net"
	"sync/atomic"
)

// Traffic is the use of a host's sshd.
type Traffic struct {
	// Sessions have run a program, and Forwards have reached a listener.
	Connections, Sessions, Forwards int64
	// Received and Sent are the bytes of the host.
	Received, Sent int64
}

// TakeTraffic returns the traffic since the last call.
func (h *Host) TakeTraffic() Traffic {
	c := &h.ssh.traffic
	return Traffic{c.connections.Swap(0), c.sessions.Swap(0), c.forwards.Swap(0), c.received.Swap(0), c.sent.Swap(0)}
}

type trafficCounter struct{ connections, sessions, forwards, received, sent atomic.Int64 }

type countedConn struct {
	net.Conn
	traffic *trafficCounter
}

func (c countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.traffic.received.Add(int64(n))
	return n, err
}

func (c countedConn) Write(p []byte) (int, error) {
	c.traffic.sent.Add(int64(len(p)))
	return c.Conn.Write(p)
}
