package connpool

import (
	"context"
	"net"
	"slices"
	"time"
)

// SetLocal says at which addresses, each NAME:PORT, the member of the host listens on all interfaces. Connections
// to them go to loopback, so they need no DNS, and no NAT that leads back to the host.
func (p *Pool) SetLocal(addresses []string) { p.local.Store(&addresses) }

// IsLocal reports an address of SetLocal.
func (p *Pool) IsLocal(address string) bool {
	local := p.local.Load()
	return local != nil && slices.Contains(*local, address)
}

func (p *Pool) target(address string) string {
	if _, port, err := net.SplitHostPort(address); err == nil && p.IsLocal(address) {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return address
}

// DialContext is that of the host, for a connection of muster itself to a member.
func (p *Pool) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return p.host.DialContext(ctx, network, p.target(address))
}

// DialWithin is DialContext with the limit of remote.Host.DialWithin.
func (p *Pool) DialWithin(ctx context.Context, address string, limit time.Duration) (net.Conn, error) {
	return p.host.DialWithin(ctx, p.target(address), limit)
}
