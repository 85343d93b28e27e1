//go:build !linux

package probe

import "net"

// hasRetransmitted is false, because members run only on Linux.
func hasRetransmitted(*net.TCPConn) bool { return false }
