package probe

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"time"
)

// Delivery says whether full packets have reached an address. It is empty if that is unknown.
type Delivery string

// The known values of Delivery.
const (
	Delivered Delivery = "delivered"
	// Lost means that only connections without data get through.
	Lost Delivery = "lost"
)

// deliveryLimit is well below the 10 s after which a member closes a silent connection.
const deliveryLimit = 4 * time.Second

// unfinishedHello is the first 48 KiB of a longer TLS ClientHello. Any TLS server reads them, answers
// nothing, and closes the connection at their end. So the test needs no certificate, works with etcd,
// and has large packets in only one direction.
func unfinishedHello() []byte {
	const handshake, clientHello, size = 22, 1, 16 << 10
	record := append([]byte{handshake, 3, 1, size >> 8, 0}, make([]byte, size)...)
	data := bytes.Repeat(record, 3)
	copy(data[5:], []byte{clientHello, 0, 0xff, 0xff})
	return data
}

// deliver tests the way to an address. A connection without data tells a network that loses packets
// from a process that does not read, and the second attempt from a process that has paused.
func deliver(ctx context.Context, dialer *net.Dialer, address string, limit time.Duration) Delivery {
	err := send(ctx, dialer, address, unfinishedHello(), limit)
	if errors.Is(err, errNotRead) && send(ctx, dialer, address, nil, limit) == nil {
		if err = send(ctx, dialer, address, unfinishedHello(), limit); errors.Is(err, errNotRead) {
			return Lost
		}
	}
	if err != nil {
		return ""
	}
	return Delivered
}

var errNotRead = errors.New("the other side has not closed the connection")

// send writes data, and waits until the other side closes or resets the connection.
func send(ctx context.Context, dialer *net.Dialer, address string, data []byte, limit time.Duration) error {
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close() //nolint:errcheck // the result is known by then
	if err := conn.SetDeadline(time.Now().Add(limit)); err != nil {
		return err
	}
	if _, err = conn.Write(data); err == nil {
		err = conn.(*net.TCPConn).CloseWrite()
	}
	if err == nil {
		_, err = io.Copy(io.Discard, conn)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return errNotRead
	}
	return nil
}
