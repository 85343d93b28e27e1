package lifecycle

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"

	"muster/provision/test/support/testenv/realhost"
)

const deadNameServer = "10.240.0.253"

// setTrap changes a host that is connected and still off.
func (s *site) setTrap(m *realhost.Host, n int) {
	drop := func(match string) { s.inNetworkOf(n, "nft 'add rule inet lab in iifname != lo "+match+" drop'") }
	switch s.trap {
	case deadFirstDNS, deadDNS:
		servers := "nameserver " + deadNameServer + "\n"
		if s.trap == deadFirstDNS {
			servers += "nameserver " + realhost.WorkstationAddress + "\n"
		}
		m.Write("/etc/resolv.conf", servers)
		s.inNetworkOf(n, "ip neighbour add "+deadNameServer+" lladdr 02:00:00:00:00:fd dev eth0")
	case filteredIPv6:
		drop("iifname eth0 meta nfproto ipv6 meta l4proto tcp")
		s.inNetworkOf(n, "ip address add "+globalIPv6(n)+"/64 dev eth0 nodad")
	case bySource:
		drop("tcp dport { 2379, 2380 } ip saddr != { 10.240.0.11-10.240.0.13, 10.241.0.11-10.241.0.13 }")
	case clouds, noHairpin:
		drop("iifname eth0 tcp dport { 2379, 2380 } ct status & dnat == 0")
		names := "127.0.0.1 localhost\n"
		for _, other := range s.numbers() {
			names += s.public(other) + " " + hostName(other) + "\n"
			if other != n {
				s.inNetworkOf(n, "ip route add "+s.public(other)+" via "+s.address(other, false, false))
			}
		}
		if s.trap == noHairpin {
			m.Write("/etc/hosts", names)
		}
	case podNetwork:
		s.Must(fmt.Sprintf("ip link add pods%d up master private type veth peer name vxlan.calico netns host%[1]d", n))
		s.inNetworkOf(n, fmt.Sprintf("ip address add 10.244.%d.0/16 dev vxlan.calico; ip link set vxlan.calico up; nft 'insert rule inet lab in iifname \"vxlan.calico\" accept'", n))
	}
}

// globalIPv6 is an address that resolvers prefer to one of IPv4.
func globalIPv6(n int) string { return fmt.Sprint("2001:db8::", n) }

// memberByHand starts a member without TLS. Its arguments are the name, the URLs to listen on and to advertise, and the cluster.
const memberByHand = `systemd-run --quiet --collect --unit by-hand -p KillSignal=KILL -p RuntimeDirectory=by-hand /srv/musterd --data-dir /run/by-hand/data \
--name %s --listen-peer-urls '%s' --initial-advertise-peer-urls '%s' --initial-cluster '%s' \
--listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379`

const largeWrite = `timeout 45 sh -c 'while systemctl -q is-active by-hand; do
head -c 20000 /dev/urandom | /srv/musterctl --command-timeout 15s put large && exit; sleep 1
done' 2>/dev/null || true`

// membersWork starts members at the addresses of the inventory without muster, and reports whether each accepts a large write.
func (s *site) membersWork() bool {
	var peers, listens, cluster []string
	for i, entry := range s.readInventory()[0]["controllers"].([]any) {
		address := fmt.Sprint(cmp.Or(entry.(document)["internalAddress"], entry.(document)["address"]))
		peer, listen := "http://"+net.JoinHostPort(address, "2380"), "http://0.0.0.0:2380"
		if net.ParseIP(address) != nil {
			listen = peer
		}
		peers, listens, cluster = append(peers, peer), append(listens, listen), append(cluster, s.hosts[i].Name+"="+peer)
	}
	for i, m := range s.hosts {
		s.Must(`cp -u "$1/musterd" "$1/musterctl" "$2"`, *programs, m.Path("/srv"))
		m.Must(fmt.Sprintf(memberByHand, m.Name, listens[i], peers[i], strings.Join(cluster, ",")))
		defer m.Must("systemctl stop by-hand || true")
	}
	return !slices.ContainsFunc(s.hosts, func(m *realhost.Host) bool { return !strings.Contains(m.Must(largeWrite), "OK") })
}
