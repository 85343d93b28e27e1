package clientport

import (
	"bufio"
	"net"
)

// tlsRecord is the first byte of a TLS handshake. No text protocol starts with it.
const tlsRecord = 0x16

// peekedConn is a connection whose first byte has been read.
type peekedConn struct {
	net.Conn
	reader *bufio.Reader
}

// Read implements net.Conn.
func (c *peekedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }

// peek reports whether the client uses TLS.
func peek(conn net.Conn) (_ net.Conn, secure bool, err error) {
	peeked := &peekedConn{conn, bufio.NewReader(conn)}
	first, err := peeked.reader.Peek(1)
	return peeked, err == nil && first[0] == tlsRecord, err
}
