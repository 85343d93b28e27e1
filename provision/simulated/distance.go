package simulated

import (
	"bytes"
	"net"
	"time"
)

// distantConn delivers its writes late, without limiting the bandwidth.
type distantConn struct {
	net.Conn
	delay time.Duration
	// previous is closed when the latest write is delivered. SSH writes one packet at a time.
	previous chan struct{}
}

// atDistance adds a time to each round trip on a connection.
func atDistance(conn net.Conn, roundTrip time.Duration) net.Conn {
	if roundTrip == 0 {
		return conn
	}
	return &distantConn{Conn: conn, delay: roundTrip}
}

func (c *distantConn) Write(p []byte) (int, error) {
	data, previous, delivered := bytes.Clone(p), c.previous, make(chan struct{})
	c.previous = delivered
	time.AfterFunc(c.delay, func() {
		defer close(delivered)
		if previous != nil {
			<-previous
		}
		if _, err := c.Conn.Write(data); err != nil {
			_ = c.Close() // the reader reports it
		}
	})
	return len(p), nil
}
