package collector

import (
	"net/netip"
	"slices"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/actual"
)

// MemberAddresses returns the addresses of a host that a member could have. It leaves out those of container
// networks, virtual ones, and those that another host has too, such as that of Vagrant's NAT.
func MemberAddresses(own actual.Network, others []actual.Network) []actual.InterfaceAddress {
	return slices.DeleteFunc(slices.Clone(own.Addresses), func(a actual.InterfaceAddress) bool {
		shared := slices.ContainsFunc(others, func(other actual.Network) bool {
			return slices.ContainsFunc(other.Local, func(p netip.Prefix) bool { return p.Contains(a.IP) })
		})
		return shared || diagnosis.IsContainerInterface(a.Interface) || isVirtual(own, a)
	})
}

// isVirtual reports an address without a subnet beside one that has a subnet. kube-vip and keepalived add such ones.
func isVirtual(n actual.Network, a actual.InterfaceAddress) bool {
	alone := func(ip netip.Addr) bool { return slices.Contains(n.Subnets, netip.PrefixFrom(ip, ip.BitLen())) }
	return alone(a.IP) && slices.ContainsFunc(n.Addresses, func(b actual.InterfaceAddress) bool {
		return b.Interface == a.Interface && b.IP.Is6() == a.IP.Is6() && !alone(b.IP)
	})
}
