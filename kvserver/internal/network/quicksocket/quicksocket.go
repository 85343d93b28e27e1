// Package quicksocket reads and writes TCP connections without telling Go's scheduler.
//
// These sockets never block. The scheduler still takes each call for one that may: it wakes its monitor
// thread, which then hands the goroutines to another thread. That costs more than a small write.
package quicksocket

import "net"

// Listener calls Of for the connections that it accepts.
type Listener struct{ net.Listener }

// Accept implements net.Listener.
func (l Listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return Of(conn), err
}
