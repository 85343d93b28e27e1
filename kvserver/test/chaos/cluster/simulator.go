package cluster

import (
	"context"
	"io"
	"net"
	"os"
	"time"

	"muster/kvserver/test/chaos/disk"
	"muster/kvserver/test/chaos/proxy"
)

// Process is a running musterd. It knows SIGKILL, SIGTERM, SIGSTOP and SIGCONT.
type Process interface{ Signal(os.Signal) error }

// Simulator runs the members inside this process, with sockets in memory.
type Simulator interface {
	proxy.Sockets
	// Scheme is that of all URLs, and Host their IP address.
	Scheme() string
	Host() string
	// Origin returns the member that has opened an accepted connection.
	Origin(conn net.Conn, first []byte) (string, error)
	// DialClient includes the handshake of TLS.
	DialClient(ctx context.Context, address string) (net.Conn, error)
	// Launch closes log and exited when the member has ended.
	Launch(arguments []string, on *disk.Disk, log io.WriteCloser, exited chan<- struct{}) (Process, error)
}

// simulatedSlowdown keeps clients from sending thousands of requests in a second in which code takes no time.
const simulatedSlowdown = 10

// Simulated reports whether the cluster has a Simulator.
func (c *Cluster) Simulated() bool { return c.options.Simulator != nil }

// Pace returns the pause of a client that is usual for real processes, or a longer one in a simulation.
func (c *Cluster) Pace(usual time.Duration) time.Duration {
	if c.Simulated() {
		return simulatedSlowdown * usual
	}
	return usual
}

// launchSimulated is called with mu held.
func (m *Member) launchSimulated(log io.WriteCloser) (chan struct{}, error) {
	arguments, exited := m.arguments(), make(chan struct{})
	if m.compresses {
		arguments = append(arguments, "--compress-raft-log")
	}
	process, err := m.cluster.options.Simulator.Launch(arguments, m.Disk, log, exited)
	if err == nil {
		m.process, m.exited, m.asked = process, exited, false
	}
	return exited, err
}
