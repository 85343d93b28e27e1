package probe

import (
	"net"

	"golang.org/x/sys/unix"
)

// hasRetransmitted reports whether either side has repeated its part of the handshake. It is false if the kernel does not tell.
func hasRetransmitted(conn *net.TCPConn) (yes bool) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return false
	}
	err = raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		// A repetition of the other side shows only in the round trip, because it comes after a second.
		const almostASecond = 900_000 // microseconds
		yes = err == nil && (info.Total_retrans > 0 || info.Rtt > almostASecond)
	})
	return err == nil && yes
}
