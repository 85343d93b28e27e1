package actual

import (
	"net/netip"
	"strings"

	"muster/provision/base/section"
)

// Network is the addresses of a host. It is empty if the host has no command ip, or that has failed.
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

// networkScript spares IPv6 on a host without such an address, whose kernel may lack the routing tables.
const networkScript = `if command -v ip >/dev/null; then
	section network
	for family in -4 -6; do
		[ $family = -4 ] || { [ -r /proc/net/if_inet6 ] && read -r _ </proc/net/if_inet6; } || continue
		must ip $family -o addr show
		must ip $family route show table local
		must ip $family route show default
	done
fi
`

func (p *parser) readNetwork(s section.Section) {
	for _, line := range s.Lines() {
		p.Network.add(line)
	}
}

// readAddress reads what getent knows of the member's host name.
func (p *parser) readAddress(s section.Section) {
	if s.Text() == "" {
		p.Unresolved = s.Subject
	}
}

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
