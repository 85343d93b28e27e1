package collector

import (
	"net/netip"
	"slices"

	"muster/provision/internal/host/actual"
)

// LacksAddress reports whether a host is known not to have an IP address.
func LacksAddress(f actual.Facts, address string) bool {
	ip, invalid := netip.ParseAddr(address)
	return invalid == nil && !ip.IsLoopback() && len(f.Network.Local) > 0 &&
		!slices.ContainsFunc(f.Network.Local, func(p netip.Prefix) bool { return p.Contains(ip) }) &&
		!slices.ContainsFunc(f.Sockets, func(s actual.Socket) bool { return s.Address.Addr() == ip }) // ip_nonlocal_bind
}
