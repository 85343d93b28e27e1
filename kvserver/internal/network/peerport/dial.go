package peerport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"muster/kvserver/internal/network/tlsbatch"
	"muster/kvserver/sockets"
)

// Dial connects to the member with the given id at address. The
// error can be ErrRefused, ErrRemoved or ErrReplaced.
func (p *Port) Dial(ctx context.Context, protocol Protocol, address string, member uint64) (net.Conn, error) {
	conn, err := p.open(ctx, address, opening{protocol: protocol, to: member})
	if err != nil {
		return nil, err
	}
	return p.counted(conn, member), nil
}

// OfferCompressed is Dial for raft. It also reports whether the member accepts compressed entries on
// this connection.
func (p *Port) OfferCompressed(ctx context.Context, address string, member uint64) (net.Conn, bool, error) {
	conn, err := p.open(ctx, address, opening{protocol: Raft, to: member, compressed: true})
	if err != nil {
		return nil, false, err
	}
	return p.counted(conn, member), conn.compressed, nil
}

func (p *Port) open(ctx context.Context, address string, line opening) (*framedConn, error) {
	ctx, cancel := context.WithTimeout(ctx, p.config.OpenTimeout)
	defer cancel()
	conn, err := dial(ctx, p.config, address, line)
	if errors.Is(err, ErrReplaced) && p.config.OnReplaced != nil {
		p.config.OnReplaced(address)
	}
	if errors.Is(err, ErrRemoved) && p.config.OnRemoved != nil {
		p.config.OnRemoved()
	}
	framed, _ := conn.(*framedConn) // nil after an error
	return framed, err
}

// Knock connects to the member that listens at address, whichever it is, with the protocol Join.
// It uses ClientTLS, Source and Platform. The error can be ErrRefused.
func (c Config) Knock(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	return dial(ctx, Config{ClientTLS: c.ClientTLS, Source: c.Source, Platform: c.Platform}, address, opening{protocol: Join})
}

func dial(ctx context.Context, own Config, address string, line opening) (_ net.Conn, err error) {
	line.cluster, line.from = own.Cluster, own.Member
	line.introduces, line.framed = own.Acquaintance != nil, own.Silence > 0
	secure := own.ClientTLS.Clone()
	if secure != nil {
		secure.NextProtos = []string{string(line.protocol)}
		if secure.ServerName, err = serverName(address); err != nil {
			return nil, err
		}
	}
	return sockets.Connect(ctx, address, func(ctx context.Context, network, at string) (net.Conn, error) {
		conn, err := own.dialSocket(ctx, network, at)
		if err != nil {
			return nil, err
		}
		// Silence limits how many attempts pile up at a member that is slow to answer. It begins
		// here, because a name server that is down delays the lookup by seconds.
		if own.Silence > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, own.Silence)
			defer cancel()
		}
		if secure != nil {
			conn = tls.Client(tlsbatch.Socket(conn), secure)
		}
		agreed, err := sendOpening(ctx, conn, line, own.Acquaintance)
		if err != nil {
			_ = conn.Close()
			return nil, fmt.Errorf("open %s to %s: %w", line.protocol, address, err)
		}
		if secured, ok := conn.(*tls.Conn); ok && own.Secured != nil {
			own.Secured(secured)
		}
		if !line.framed { // Knock
			return conn, nil
		}
		framed := newFramedConn(conn, own.Silence, own.Platform.Interval(pingInterval))
		framed.compressed = agreed.compressed
		return framed, nil
	})
}

// serverName returns the name for which the certificate at an address must be valid.
func serverName(address string) (string, error) {
	network, at := sockets.Split(address)
	if network == "unix" {
		return "localhost", nil
	}
	host, _, err := net.SplitHostPort(at)
	return host, err
}

// sendOpening also handles the answer, and returns the offers that it accepts.
func sendOpening(ctx context.Context, conn net.Conn, line opening, self Acquaintance) (agreed opening, err error) {
	if deadline, ok := ctx.Deadline(); ok {
		if err := conn.SetDeadline(deadline); err != nil {
			return agreed, err
		}
	}
	// The process that listens there may never answer.
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer func() {
		if !stop() && (err == nil || errors.Is(err, os.ErrDeadlineExceeded)) {
			err = ctx.Err()
		}
	}()
	if _, err := conn.Write([]byte(line.String())); err != nil {
		return agreed, err
	}
	answer, err := readLine(conn)
	if err != nil {
		return agreed, err
	}
	answer, agreed.framed = strings.CutPrefix(answer, framedWord+" ")
	answer, agreed.compressed = strings.CutPrefix(answer, compressedWord+" ")
	length, introduced := strings.CutPrefix(answer, accepted+" ")
	switch {
	case answer == removedAnswer:
		return agreed, ErrRemoved
	case answer == replacedAnswer:
		return agreed, ErrReplaced
	case introduced && self != nil:
		if err := reciprocate(conn, length, line, self); err != nil {
			return agreed, err
		}
	case answer != accepted:
		return agreed, fmt.Errorf("%w: %s", ErrRefused, strings.TrimPrefix(answer, refusedPrefix))
	}
	if agreed.framed != line.framed {
		return agreed, fmt.Errorf("%w: it does not support frames", ErrRefused)
	}
	return agreed, conn.SetDeadline(time.Time{})
}
