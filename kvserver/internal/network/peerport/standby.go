package peerport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"
)

// A standby connection has the protocol RPC with the roles exchanged: the dialing member is the
// server. The listening member keeps it for the case that it cannot connect itself.
const standbyWord = "standby"

// standbyAfter is how long a member that has a standby connection tries to connect itself.
const standbyAfter = time.Second

// DialStandby opens a standby connection for ServeStandby. The errors are those of Dial.
func (p *Port) DialStandby(ctx context.Context, address string, member uint64) (net.Conn, error) {
	conn, err := p.open(ctx, address, opening{protocol: RPC, to: member, standby: true})
	if err != nil {
		return nil, err
	}
	if secured, ok := conn.Conn.(*tls.Conn); ok && p.config.Authorize != nil {
		// The other side becomes a client, so a certificate for its address is not enough.
		err = p.config.Authorize(secured.ConnectionState().PeerCertificates[0])
	}
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("open a standby connection to %s: %w", address, err)
	}
	return conn, nil
}

// ServeStandby waits until the member uses a connection of DialStandby, and passes the connection
// to the listener of RPC. It returns an error if the connection or ctx ends before.
func (p *Port) ServeStandby(ctx context.Context, conn net.Conn, member uint64) error {
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	_, err := conn.Read(nil)
	stop()
	if err == nil {
		p.enter(conn, opening{protocol: RPC, cluster: p.config.Cluster, from: member})
	}
	return err
}

// keepStandby keeps the newest standby connection of each member until it ends or is used.
func (p *Port) keepStandby(conn *framedConn, member uint64) {
	if previous, ok := p.standby.Swap(member, conn); ok {
		previous.(*framedConn).end(net.ErrClosed) //nolint:errcheck // the map has no other type
	}
	go func() {
		select {
		case <-conn.ended:
		case <-p.closed:
		}
		if p.standby.CompareAndDelete(member, conn) {
			_ = conn.Close()
		}
	}()
}

// DialOrStandby returns the RPC connection that dial opens to a member. If dial does not reach the
// member, it returns the member's standby connection. A refusal remains an error.
func (p *Port) DialOrStandby(ctx context.Context, member uint64, dial func(context.Context) (net.Conn, error)) (net.Conn, error) {
	if _, ok := p.standby.Load(member); !ok {
		return dial(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, standbyAfter)
	defer cancel()
	conn, err := dial(ctx)
	if !unreachable(err) {
		return conn, err
	}
	kept, _ := p.standby.LoadAndDelete(member)
	if standby, ok := kept.(*framedConn); ok {
		return p.counted(standby, member), nil
	}
	return nil, err
}

// unreachable reports whether a dial has failed without an answer of a member.
func unreachable(err error) bool {
	var network *net.OpError
	return errors.As(err, &network) && (network.Op == "dial" || network.Timeout()) ||
		errors.Is(err, context.DeadlineExceeded) || errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
}
