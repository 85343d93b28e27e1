//go:build !linux

package quicksocket

import "net"

// Of returns the connection itself.
func Of(conn net.Conn) net.Conn { return conn }
