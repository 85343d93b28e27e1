package remote

import (
	"net"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"
)

// watchedConn notices whether the other end sends anything. On a slow link the answer to a keepalive
// request waits behind megabytes of a transfer, so all data counts as an answer.
type watchedConn struct {
	net.Conn
	silent atomic.Int32 // intervals
}

func (c *watchedConn) Read(p []byte) (int, error) {
	defer c.silent.Store(0)
	return c.Conn.Read(p)
}

// keepAlive closes a connection whose other end has been silent for three
// intervals, so that nothing waits for it forever.
func (c *watchedConn) keepAlive(client *ssh.Client, interval time.Duration) {
	gone := make(chan struct{})
	go func() {
		_ = client.Wait()
		close(gone)
	}()
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-gone:
			return
		case <-ticker.C:
			if c.silent.Add(1) > 3 {
				_ = client.Close()
				return
			}
			go func() { _, _, _ = client.SendRequest("keepalive@openssh.com", true, nil) }()
		}
	}
}
