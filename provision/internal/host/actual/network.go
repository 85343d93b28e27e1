package actual

import (
	"net/netip"
	"strings"
)

// Network is the addresses of a host. It is empty if the host has no command ip.
type Network struct {
	// Local are the addresses on which a program can listen.
	Local []netip.Prefix
	// Addresses are those of the interfaces that other machines may reach.
	Addresses []InterfaceAddress
	// Subnets are those addresses with the lengths of their prefixes, such as 10.0.0.1/24.
	Subnets []netip.Prefix
	// Uplinks are the interfaces with a default route.
	Uplinks []string
}

// InterfaceAddress is one address of a host.
type InterfaceAddress struct {
	Interface string
	IP        netip.Addr
}

const networkScript = `if command -v ip >/dev/null 2>&1; then
	for family in -4 -6; do
		ip $family -o addr show
		ip $family route show table local
		ip $family route show | grep ^default
	done 2>/dev/null | while read -r line; do say network "$line"; done
fi
`

// add takes over a line of networkScript.
func (n *Network) add(line string) {
	words := strings.Fields(line)
	switch {
	case len(words) < 3:
	case words[0] == "default":
		_, rest, _ := strings.Cut(line, " dev ")
		name, _, _ := strings.Cut(rest, " ")
		n.Uplinks = append(n.Uplinks, name)
	case words[0] == "local": // local 10.0.0.1 dev eth0, or with a network
		if ip, err := netip.ParseAddr(words[1]); err == nil {
			n.Local = append(n.Local, netip.PrefixFrom(ip, ip.BitLen()))
		} else if network, err := netip.ParsePrefix(words[1]); err == nil {
			n.Local = append(n.Local, network)
		}
	case len(words) > 3 && strings.HasPrefix(words[2], "inet"): // 2: eth0 inet 10.0.0.1/24 scope global
		text, _, _ := strings.Cut(words[3], "/")
		ip, err := netip.ParseAddr(text)
		if err != nil {
			return
		}
		n.Local = append(n.Local, netip.PrefixFrom(ip, ip.BitLen()))
		if ip.IsGlobalUnicast() && !strings.Contains(line, " temporary") {
			n.Addresses = append(n.Addresses, InterfaceAddress{words[1], ip})
			if subnet, err := netip.ParsePrefix(words[3]); err == nil {
				n.Subnets = append(n.Subnets, subnet)
			}
		}
	}
}
