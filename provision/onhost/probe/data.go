package probe

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"time"

	"muster/provision/onhost/pathprobe"
)

// Delivery says whether full packets have reached an address. It is empty if that is unknown.
type Delivery string

// The known values of Delivery.
const (
	Delivered Delivery = "delivered"
	// Lost means that only connections without data get through.
	Lost Delivery = "lost"
)

// deliver tests the way to an address, with the same handshake as apply and status. A connection without data tells
// a network that loses packets from a process that does not read, and the second attempt from a process that has paused.
func deliver(ctx context.Context, dialer *net.Dialer, address string, limit time.Duration) Delivery {
	for attempt := range 2 {
		if attempt > 0 && !closesInTurn(ctx, dialer, address, limit) {
			return ""
		}
		conn, err := dialer.DialContext(ctx, "tcp", address)
		if err != nil {
			return ""
		}
		result := pathprobe.Try{Handshake: true}.Exchange(ctx, oneMessage{conn.(*net.TCPConn)}, limit)
		if result.Outcome == pathprobe.Works {
			return Delivered
		}
	}
	if ctx.Err() != nil {
		return ""
	}
	return Lost
}

// oneMessage ends its direction after the first write. A listener without TLS then answers, too, by closing.
type oneMessage struct{ *net.TCPConn }

func (c oneMessage) Write(p []byte) (int, error) {
	n, err := c.TCPConn.Write(p)
	return n, errors.Join(err, c.CloseWrite())
}

// closesInTurn ends a connection without data, and reports whether the other side closes or resets it.
func closesInTurn(ctx context.Context, dialer *net.Dialer, address string, limit time.Duration) bool {
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	defer conn.Close() //nolint:errcheck // the result is known by then
	if conn.SetDeadline(time.Now().Add(limit)) != nil || conn.(*net.TCPConn).CloseWrite() != nil {
		return false
	}
	_, err = io.Copy(io.Discard, conn)
	return !errors.Is(err, os.ErrDeadlineExceeded)
}
