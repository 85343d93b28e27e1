package preflight

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
)

// Name checks that the member can use its addresses. A cloud's public address is on no
// interface of the host, and an alias in the SSH configuration is known only to the workstation.
func Name(e *Exam) error {
	if e.ClientAddress != e.InternalAddress && collector.LacksAddress(e.Facts, e.ClientAddress) {
		e.Problem(fmt.Sprintf("no interface of this host has the address %s, so the member cannot listen on it", e.ClientAddress),
			"set clientAddress in the inventory to an address of this host that the clients reach, or to a name if they reach it through NAT")
	}
	var cause string
	switch {
	case e.Facts.Unresolved != "":
		cause = fmt.Sprintf("the name %s does not resolve on this host, but the members use it as internal address", e.Facts.Unresolved)
	case collector.LacksAddress(e.Facts, e.InternalAddress):
		cause = fmt.Sprintf("no interface of this host has the address %s, so the member cannot listen on it", e.InternalAddress)
	default:
		return nil
	}
	const setting = "set internalAddress: %s for this host in the inventory"
	login := e.Remote.Address()
	if !hasSeparateNetwork(e.Host) && login != e.InternalAddress && !collector.LacksAddress(e.Facts, login) && !isForwarded(login) {
		e.Problem(cause, fmt.Sprintf(setting, login))
		e.suggest(login)
		return nil
	}
	own := slices.DeleteFunc(ownAddresses(e.Host, e.run.Hosts), func(a string) bool { return isAvoided(e.Host, a, login) })
	switch {
	case len(own) == 0 && hasSeparateNetwork(e.Host) && e.Facts.Unresolved == "":
		e.Problem(cause, "attach the network of "+e.InternalAddress+" to this host, or correct internalAddress in the inventory; "+
			"--connect-timeout 2m waits for a new machine")
	case len(own) == 0:
		e.Problem(cause, "set internalAddress in the inventory to an address of this host that the other members reach")
	case len(own) == 1:
		e.Problem(cause, fmt.Sprintf(setting, own[0]))
		e.suggest(own[0])
	default:
		e.Problem(cause, "set internalAddress in the inventory to the address of this host that the other members reach: "+strings.Join(own, " or "))
	}
	return nil
}

// hasSeparateNetwork reports that the inventory keeps the member off the address of SSH, which may be public.
func hasSeparateNetwork(h *engine.Host) bool { return h.InternalAddress != h.Address }

// isAvoided reports whether an address of a host is outside the separate network, and is that of SSH or a public one.
func isAvoided(h *engine.Host, address, login string) bool {
	ip, _ := netip.ParseAddr(address)
	written, _ := netip.ParseAddr(h.InternalAddress)
	if !hasSeparateNetwork(h) || inSubnet(h.Facts.Network, ip, written) {
		return false
	}
	return address == login || address == h.Address || written.IsPrivate() && !ip.IsPrivate()
}

// inSubnet reports whether another address is in the subnet of an address of a host.
func inSubnet(network actual.Network, own, other netip.Addr) bool {
	return slices.ContainsFunc(network.Subnets, func(s netip.Prefix) bool { return s.Addr() == own && s.Contains(other) })
}

// isForwarded reports a login at a loopback address of the workstation, such as a forwarded port of Vagrant.
func isForwarded(login string) bool {
	ip, _ := netip.ParseAddr(login)
	return ip.IsLoopback() || login == "localhost"
}

// suggest names an address to try for the last problem. To move a member is the operator's decision.
func (e *Exam) suggest(address string) {
	if e.Facts.Record.ClusterID != "" {
		return
	}
	if e.found.InternalAddresses == nil {
		e.found.InternalAddresses = map[string]string{}
	}
	e.found.InternalAddresses[e.Name] = address
}

// ownAddresses returns the best addresses for a member. It prefers the subnet of the address in the inventory.
func ownAddresses(h *engine.Host, all []*engine.Host) (addresses []string) {
	network := h.Facts.Network
	var others []actual.Network
	for _, other := range all {
		if other != h {
			others = append(others, other.Facts.Network)
		}
	}
	own := collector.MemberAddresses(network, others)
	written, _ := netip.ParseAddr(h.InternalAddress)
	for _, worse := range []func(actual.InterfaceAddress) bool{
		func(a actual.InterfaceAddress) bool { return a.IP.Is6() != strings.Contains(h.InternalAddress, ":") },
		func(a actual.InterfaceAddress) bool { return !inSubnet(network, a.IP, written) },
		func(a actual.InterfaceAddress) bool {
			return !hasSeparateNetwork(h) && !slices.Contains(network.Uplinks, a.Interface)
		},
	} {
		if better := slices.DeleteFunc(slices.Clone(own), worse); len(better) > 0 {
			own = better
		}
	}
	for _, a := range own {
		addresses = append(addresses, a.IP.String())
	}
	return addresses
}
