package sockets

import (
	"context"
	"net"
	"net/netip"
	"time"
)

// connectInterval is the time after which another connection attempt starts in
// parallel. After a lost packet TCP itself waits for 1 s, 2 s, 4 s and so on, long
// after the network works again. An opening line that a proxy has lost is never sent again.
const connectInterval = time.Second

// OpenTimeout is the time that a member allows for a connection to another one, with the lookup of its name.
const OpenTimeout = 10 * time.Second

type dialed struct {
	conn net.Conn
	err  error
}

// deliver sends the result, or closes the connection if the caller has given up.
func (d dialed) deliver(ctx context.Context, to chan<- dialed) {
	select {
	case to <- d:
	case <-ctx.Done():
		if d.conn != nil {
			_ = d.conn.Close()
		}
	}
}

// Connect returns the first connection that comes about, or the first error.
func Connect(ctx context.Context, address string, dial func(ctx context.Context, network, address string) (net.Conn, error)) (net.Conn, error) {
	network, at := Split(address)
	ctx, cancel := context.WithCancel(ctx)
	results, underWay := make(chan dialed), 0
	attempt := func() {
		underWay++
		go func() {
			conn, err := dial(ctx, network, at)
			results <- dialed{conn, err}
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

// sourceHeadStart is how long a connection from the advertised address is tried alone. A network can drop
// packets whose source does not belong to the interface by which they leave.
const sourceHeadStart = 200 * time.Millisecond

// DialFrom prefers a source address, which the other member expects. The kernel chooses one if that is
// not local, as behind NAT, or does not get through.
func DialFrom(ctx context.Context, source netip.Addr, network, at string) (net.Conn, error) {
	if _, err := netip.ParseAddrPort(at); err == nil || network == "unix" {
		return preferSource(ctx, source, network, at)
	}
	return names.dial(ctx, at, func(ctx context.Context, at string) (net.Conn, error) { return preferSource(ctx, source, network, at) })
}

func preferSource(ctx context.Context, source netip.Addr, network, at string) (net.Conn, error) {
	if !source.IsValid() || network == "unix" {
		return new(net.Dialer).DialContext(ctx, network, at)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan dialed)
	attempt := func(dialer *net.Dialer) {
		conn, err := dialer.DialContext(ctx, network, at)
		dialed{conn, err}.deliver(ctx, results)
	}
	go attempt(&net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(source, 0))})
	underWay := 1
	select {
	case r := <-results:
		if r.err == nil {
			return r.conn, nil
		}
		underWay--
	case <-time.After(sourceHeadStart):
	}
	go attempt(new(net.Dialer))
	for ; ; underWay-- {
		select {
		case r := <-results:
			if r.err == nil || underWay == 0 {
				return r.conn, r.err
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
