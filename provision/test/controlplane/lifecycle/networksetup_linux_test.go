package lifecycle

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"muster/provision/test/support/testenv/realhost"
)

// site is three hosts on a network.
type site struct {
	*life
	hosts []*realhost.Host
}

const (
	// firstHost and lastHost are the numbers that a life can give to machines.
	firstHost, lastHost = 11, 60
	// pathMTU is what the network carries between the hosts if its MTU is small.
	pathMTU = 1300
)

// address returns that of a host on the first or the private network.
func (l *life) address(number int, private, v6 bool) string {
	lan := map[bool]int{false: 240, true: 241}[private]
	if v6 {
		return fmt.Sprintf("fd00:%d::%d", lan, number)
	}
	return fmt.Sprintf("10.%d.0.%d", lan, number)
}

// addresses are those that the name of a host has.
func (l *life) addresses(number int) []string {
	return map[string][]string{
		"IPv4": {l.address(number, false, false)}, "IPv6": {l.address(number, false, true)},
		"both": {l.address(number, false, false), l.address(number, false, true)},
	}[l.family]
}

// public is where the workstation reaches a host.
func (l *life) public(number int) string {
	if l.nat {
		return fmt.Sprint("198.51.100.", number)
	}
	return l.addresses(number)[0]
}

func hostName(number int) string { return fmt.Sprint("node", number) }

func (l *life) inNetworkOf(number int, script string) {
	l.Must(`ip netns exec "$1" bash -euc "$2"`, fmt.Sprint("host", number), script)
}

func (l *life) hostsFile(numbers ...int) string {
	text := "127.0.0.1 localhost\n"
	for _, n := range numbers {
		for _, address := range l.addresses(n) {
			text += address + " " + hostName(n) + "\n"
		}
	}
	return text
}

func (s *site) numbers() []int { return []int{firstHost, firstHost + 1, firstHost + 2} }

func allNumbers() (all []int) {
	for n := firstHost; n <= lastHost; n++ {
		all = append(all, n)
	}
	return all
}

// buildNetwork creates the networks, and tells the workstation the names of all machines that there may be.
func (l *life) buildNetwork() {
	l.Must("ip address add fd00:240::1/64 dev hosts nodad; ip link add private up type bridge")
	known, aliases := "127.0.0.1 localhost\n", ""
	for _, n := range allNumbers() {
		if l.naming == "aliases" {
			aliases += fmt.Sprintf("Host %s\n  HostName %s\n", hostName(n), l.public(n))
		} else {
			known += l.public(n) + " " + hostName(n) + "\n"
		}
	}
	l.Write(".ssh/config", aliases)
	l.Write("hosts", known)
	l.Write("askpass", "#!/bin/sh\necho asked >>\"$HOME/asked\"\necho '"+password+"'\n")
	l.Must("mount --bind hosts /etc/hosts")
	l.t.Cleanup(func() { l.Must("umount /etc/hosts") })
	if l.naming == "DNS" {
		l.serveNames()
	}
}

const password = "top secret"

// Run is that of the workstation, where muster finds the password of sudo.
func (l *life) Run(script string, args ...string) (string, error) {
	return l.Workstation.Run("export MUSTER_SUDO_ASKPASS=$HOME/askpass\n"+script, args...)
}

func askForPassword(m *realhost.Host) {
	// With Debian's default hash, sudo takes a third of the processor time of a seed.
	m.Must("echo 'admin:" + password + "' | chpasswd --crypt-method SHA512 --sha-rounds 1000; echo 'admin ALL=(ALL) ALL' >/etc/sudoers.d/admin")
}

// sshAddress is the address of a host in the inventory.
func (l *life) sshAddress(n int) string {
	if l.naming == "addresses" {
		return l.public(n)
	}
	return hostName(n)
}

func (s *site) build() {
	s.usePrograms(*programs)
	s.buildNetwork()
	for _, n := range s.numbers() {
		m := s.NewHost(*files+"/rootfs", hostName(n), n)
		s.hosts = append(s.hosts, m)
		s.check(os.Symlink("/dev/null", m.Path("/etc/systemd/system/containerd.service")))
		s.connect(n, s.private)
		s.addExtra(n, s.private)
		s.obstruct(n)
		s.name(m, n)
		s.setTrap(m, n)
		m.Boot()
		if s.password {
			askForPassword(m)
		}
	}
	s.Must("rm .ssh/known_hosts")
}

// connect gives a host its addresses.
func (l *life) connect(n int, private bool) {
	own := l.address(n, false, false)
	if l.family != "IPv4" {
		l.inNetworkOf(n, "ip address add "+l.address(n, false, true)+"/64 dev eth0 nodad")
	}
	if private {
		l.addPrivate(n)
	}
	if l.nat {
		l.Must("ip route add " + l.public(n) + " via " + own)
		l.inNetworkOf(n, "nft 'add table ip nat; add chain ip nat in { type nat hook prerouting priority 0; }; add rule ip nat in ip daddr "+l.public(n)+" dnat to "+own+"'")
	}
}

// addExtra gives a host the further addresses that the kernel prefers.
func (l *life) addExtra(n int, private bool) {
	if l.extra == "second" || l.extra == "virtual" && n == firstHost {
		l.preferSource(n, "eth0", false)
		if private {
			l.preferSource(n, "eth1", true)
		}
	}
}

// obstruct loses large packets and closes ports, until the hints of muster are followed.
func (s *site) obstruct(n int) {
	s.inNetworkOf(n, "nft 'add table inet lab; add chain inet lab in { type filter hook input priority 0; }; add set inet lab closed { type inet_service; }'")
	if s.smallMTU { // SSH has a path of its own
		s.inNetworkOf(n, fmt.Sprintf("for i in $(ls /sys/class/net | grep eth); do ip link set $i gso_max_segs 1; done; nft 'add rule inet lab in iifname != lo meta length gt %d tcp dport != 22 drop'", pathMTU))
	}
	if s.firewall {
		verdict := []string{"drop", "reject with tcp reset", "reject"}[n%3]
		s.inNetworkOf(n, "nft 'add element inet lab closed { 2379, 2380 }; add rule inet lab in iifname != lo tcp dport @closed "+verdict+"'")
	}
}

func (l *life) addPrivate(n int) {
	l.Must(fmt.Sprintf("ip link add private%d up master private type veth peer name eth1 netns host%[1]d", n))
	l.inNetworkOf(n, "ip address add "+l.address(n, true, false)+"/24 dev eth1; ip address add "+l.address(n, true, true)+"/64 dev eth1 nodad; ip link set eth1 up gso_max_segs 1")
}

func (l *life) preferSource(n int, device string, private bool) {
	const apart = 100
	l.inNetworkOf(n, fmt.Sprintf("ip address add %s/32 dev %s; ip route replace %s/24 dev %[2]s src %[1]s", l.address(n+apart, private, false), device, l.address(0, private, false)))
	if l.family != "IPv4" {
		l.inNetworkOf(n, fmt.Sprintf("ip address add %s/128 dev %s nodad; ip route add %s/64 dev %[2]s src %[1]s metric 1", l.address(n+apart, private, true), device, l.address(0, private, true)))
	}
}

// name gives a host its sources of names. With /etc/hosts, a tool has rewritten the file of the last host.
func (s *site) name(m *realhost.Host, n int) {
	debian := "127.0.0.1 localhost\n127.0.1.1 " + m.Name + "\n"
	switch {
	case s.naming == "DNS":
		m.Write("/etc/hosts", debian)
		m.Write("/etc/resolv.conf", "nameserver "+realhost.WorkstationAddress+"\n")
	case s.naming == "hosts" && n != firstHost+2:
		m.Write("/etc/hosts", s.hostsFile(s.numbers()...))
	default:
		m.Write("/etc/hosts", debian)
	}
}

func (l *life) serveNames() {
	conn, err := net.ListenPacket("udp", realhost.WorkstationAddress+":53")
	l.check(err)
	l.t.Cleanup(func() { conn.Close() })
	var delay time.Duration
	if l.trap == slowDNS {
		delay = 4500 * time.Millisecond // a resolver waits for 5 s
	}
	go func() {
		packet := make([]byte, 512)
		for size, from, err := conn.ReadFrom(packet); err == nil; size, from, err = conn.ReadFrom(packet) {
			var m dnsmessage.Message
			if m.Unpack(packet[:size]) != nil || len(m.Questions) != 1 {
				continue
			}
			m.Response, m.RecursionAvailable, m.Additionals = true, true, nil
			m.Answers, m.RCode = l.answers(m.Questions[0])
			to := from
			if reply, err := m.Pack(); err == nil {
				time.AfterFunc(delay, func() { conn.WriteTo(reply, to) })
			}
		}
	}()
}

func (l *life) answers(q dnsmessage.Question) (answers []dnsmessage.Resource, code dnsmessage.RCode) {
	code = dnsmessage.RCodeNameError
	for _, n := range allNumbers() {
		if !strings.EqualFold(q.Name.String(), hostName(n)+".") {
			continue
		}
		code = dnsmessage.RCodeSuccess
		addresses := l.addresses(n)
		if l.trap == filteredIPv6 {
			addresses = append(addresses, globalIPv6(n))
		}
		for _, text := range addresses {
			header := dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}
			if ip := netip.MustParseAddr(text); ip.Is4() && q.Type == dnsmessage.TypeA {
				answers = append(answers, dnsmessage.Resource{Header: header, Body: &dnsmessage.AResource{A: ip.As4()}})
			} else if ip.Is6() && q.Type == dnsmessage.TypeAAAA {
				answers = append(answers, dnsmessage.Resource{Header: header, Body: &dnsmessage.AAAAResource{AAAA: ip.As16()}})
			}
		}
	}
	return answers, code
}
