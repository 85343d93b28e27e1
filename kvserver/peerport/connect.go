package peerport

import (
	"context"
	"net"
	"time"

	"muster/kvserver/sockets"
)

// connectInterval is the time after which another connection attempt starts in
// parallel. After a lost packet TCP itself waits for 1 s, 2 s, 4 s and so on, long
// after the network works again. An opening line that a proxy has lost is never sent again.
const connectInterval = time.Second

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// connect returns the first connection that comes about, or the first error.
func connect(ctx context.Context, address string, dial dialFunc) (net.Conn, error) {
	type result struct {
		conn net.Conn
		err  error
	}
	network, at := sockets.Split(address)
	ctx, cancel := context.WithCancel(ctx)
	results, underWay := make(chan result), 0
	attempt := func() {
		underWay++
		go func() {
			conn, err := dial(ctx, network, at)
			results <- result{conn, err}
		}()
	}
	attempt()
	ticker := time.NewTicker(connectInterval)
	defer ticker.Stop()
	for {
		select {
		case first := <-results:
			cancel()
			go func() { // the others end with the context
				for range underWay - 1 {
					if late := <-results; late.conn != nil {
						_ = late.conn.Close()
					}
				}
			}()
			return first.conn, first.err
		case <-ticker.C:
			attempt()
		}
	}
}
