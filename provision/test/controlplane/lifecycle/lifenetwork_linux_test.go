package lifecycle

import (
	"fmt"
	"net"
	"net/netip"

	"muster/provision/test/support/testenv/realhost"
)

// Under Kubernetes a network has the shape of its seed, and none of the faults that liveOnNetwork repairs.

func numberOf(m *realhost.Host) int { return int(netip.MustParseAddr(m.Address).As4()[3]) }

// firewall admits only the ports of docs/inventory.md, those of the second cluster, and that of Kubernetes.
const firewall = `nft -f - <<END
table inet lab {
	chain in {
		type filter hook input priority 0; policy drop
		iifname lo accept
		ct state established,related accept
		meta l4proto ipv6-icmp accept
		tcp dport { 22, 2379, 2380, 3379, 3380, 6443 } accept
	}
}
END`

// plugIn connects a machine that is still off.
func (l *life) plugIn(m *realhost.Host) {
	n := numberOf(m)
	l.connect(n, l.twoInterfaces)
	l.limitMTU(n)
	if l.firewall {
		l.inNetworkOf(n, firewall)
	}
	switch l.naming {
	case "DNS":
		m.Write("/etc/hosts", "127.0.0.1 localhost\n")
		m.Write("/etc/resolv.conf", "nameserver "+realhost.WorkstationAddress+"\n")
	case "hosts":
		m.Write("/etc/hosts", l.hostsFile(allNumbers()...))
	}
}

func (l *life) limitMTU(n int) {
	if l.smallMTU {
		l.inNetworkOf(n, fmt.Sprint("for i in $(ls /sys/class/net | grep eth); do ip link set $i mtu ", pathMTU, "; done"))
	}
}

// memberAddress is where the other machines reach the members on a controller.
func (l *life) memberAddress(m *realhost.Host) string {
	switch n := numberOf(m); {
	case l.private:
		return l.address(n, true, l.family == "IPv6")
	case l.naming == "DNS" || l.naming == "hosts":
		return hostName(n)
	default:
		return l.addresses(n)[0]
	}
}

// changeNetwork moves the clusters to the private network, or from there to the first one.
func (l *life) changeNetwork() {
	if !l.twoInterfaces {
		for _, m := range l.machines {
			l.addPrivate(numberOf(m))
			l.limitMTU(numberOf(m))
		}
	}
	l.twoInterfaces, l.private = true, !l.private
	l.listControllers()
	l.muster("apply --yes")
	for _, m := range l.controllers {
		advertised := m.Must(onMembers(`tr '\0=' '\n\n' </proc/$pid/cmdline | grep -A1 -x -e --initial-advertise-peer-urls | tail -n 1`) + " | sort")
		want := "https://" + net.JoinHostPort(l.memberAddress(m), "2380") + "\n"
		if l.events {
			want += "https://" + net.JoinHostPort(l.memberAddress(m), "3380") + "\n"
		}
		if advertised != want {
			l.fatalf("the members on %s are at %q, want %q", m.Name, advertised, want)
		}
	}
}

// divertClients lets a machine reach its own port 2379 instead of that of each controller.
func (l *life) divertClients(m *realhost.Host) (undo func()) {
	rules := ""
	for family, v6 := range map[string]bool{"ip": false, "ip6": true} {
		rules += fmt.Sprintf("add table %s false; add chain %[1]s false out { type nat hook output priority 0; }; ", family)
		for _, member := range l.controllers {
			rules += fmt.Sprintf("add rule %s false out %[1]s daddr %s tcp dport 2379 redirect; ", family, l.address(numberOf(member), l.private, v6))
		}
	}
	l.inNetworkOf(numberOf(m), "nft '"+rules+"'")
	return func() { l.inNetworkOf(numberOf(m), "nft 'delete table ip false; delete table ip6 false'") }
}
