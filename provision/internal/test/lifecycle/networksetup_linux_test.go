package lifecycle

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"

	"golang.org/x/net/dns/dnsmessage"

	"muster/provision/internal/test/testenv/realhost"
)

// site is three hosts on a network.
type site struct {
	*life
	network
	hosts []*realhost.Host
}

const (
	firstHost = 11
	// pathMTU is what the network carries between the hosts if its MTU is small.
	pathMTU = 1300
)

// address returns that of a host on the first or the private network.
func (s *site) address(number int, private, v6 bool) string {
	lan := map[bool]int{false: 240, true: 241}[private]
	if v6 {
		return fmt.Sprintf("fd00:%d::%d", lan, number)
	}
	return fmt.Sprintf("10.%d.0.%d", lan, number)
}

// addresses are those that the name of a host has.
func (s *site) addresses(number int) []string {
	return map[string][]string{
		"IPv4": {s.address(number, false, false)}, "IPv6": {s.address(number, false, true)},
		"both": {s.address(number, false, false), s.address(number, false, true)},
	}[s.family]
}

// public is where the workstation reaches a host.
func (s *site) public(number int) string {
	if s.nat {
		return fmt.Sprint("198.51.100.", number)
	}
	return s.addresses(number)[0]
}

func hostName(number int) string { return fmt.Sprint("node", number) }

func (s *site) inNetworkOf(number int, script string) {
	s.Must(`ip netns exec "$1" bash -euc "$2"`, fmt.Sprint("host", number), script)
}

func (s *site) hostsFile(numbers ...int) string {
	text := "127.0.0.1 localhost\n"
	for _, n := range numbers {
		for _, address := range s.addresses(n) {
			text += address + " " + hostName(n) + "\n"
		}
	}
	return text
}

func (s *site) numbers() []int { return []int{firstHost, firstHost + 1, firstHost + 2} }

func (s *site) build() {
	s.usePrograms(*programs)
	s.Must("ip address add fd00:240::1/64 dev hosts nodad; ip link add private up type bridge")
	known := "127.0.0.1 localhost\n"
	for _, n := range s.numbers() {
		m := s.NewHost(*files+"/rootfs", hostName(n), n)
		s.hosts = append(s.hosts, m)
		s.check(os.Symlink("/dev/null", m.Path("/etc/systemd/system/containerd.service")))
		s.connect(n)
		s.name(m, n)
		if s.naming == "aliases" {
			s.Must(`printf 'Host %s\n  HostName %s\n' "$1" "$2" >>.ssh/config`, m.Name, s.public(n))
		} else {
			known += s.public(n) + " " + m.Name + "\n"
		}
		m.Boot()
		if s.password {
			m.Must("echo 'admin:top secret' | chpasswd; rm -f /etc/sudoers.d/*; echo 'admin ALL=(ALL) ALL' >/etc/sudoers.d/admin")
		}
	}
	s.Write("hosts", known)
	s.Write("askpass", "#!/bin/sh\necho asked >>\"$HOME/asked\"\necho 'top secret'\n")
	s.Must("mount --bind hosts /etc/hosts; rm .ssh/known_hosts")
	s.t.Cleanup(func() { s.Must("umount /etc/hosts") })
	if s.naming == "DNS" {
		s.serveNames()
	}
}

func (s *site) connect(n int) {
	own := s.address(n, false, false)
	if s.family != "IPv4" {
		s.inNetworkOf(n, "ip address add "+s.address(n, false, true)+"/64 dev eth0 nodad")
	}
	if s.private {
		s.addPrivate(n)
	}
	if s.extra == "second" || s.extra == "virtual" && n == firstHost {
		s.preferSource(n, "eth0", false)
		if s.private {
			s.preferSource(n, "eth1", true)
		}
	}
	if s.nat {
		s.Must("ip route add " + s.public(n) + " via " + own)
		s.inNetworkOf(n, "nft 'add table ip nat; add chain ip nat in { type nat hook prerouting priority 0; }; add rule ip nat in ip daddr "+s.public(n)+" dnat to "+own+"'")
	}
	s.inNetworkOf(n, "nft 'add table inet lab; add chain inet lab in { type filter hook input priority 0; }; add set inet lab closed { type inet_service; }'")
	if s.smallMTU { // SSH has a path of its own
		s.inNetworkOf(n, fmt.Sprintf("for i in $(ls /sys/class/net | grep eth); do ip link set $i gso_max_segs 1; done; nft 'add rule inet lab in iifname != lo meta length gt %d tcp dport != 22 drop'", pathMTU))
	}
	if s.firewall {
		verdict := []string{"drop", "reject with tcp reset", "reject"}[n%3]
		s.inNetworkOf(n, "nft 'add element inet lab closed { 2379, 2380 }; add rule inet lab in iifname != lo tcp dport @closed "+verdict+"'")
	}
}

func (s *site) addPrivate(n int) {
	s.Must(fmt.Sprintf("ip link add private%d up master private type veth peer name eth1 netns host%[1]d", n))
	s.inNetworkOf(n, "ip address add "+s.address(n, true, false)+"/24 dev eth1; ip address add "+s.address(n, true, true)+"/64 dev eth1 nodad; ip link set eth1 up gso_max_segs 1")
}

func (s *site) preferSource(n int, device string, private bool) {
	const apart = 100
	s.inNetworkOf(n, fmt.Sprintf("ip address add %s/32 dev %s; ip route replace %s/24 dev %[2]s src %[1]s", s.address(n+apart, private, false), device, s.address(0, private, false)))
	if s.family != "IPv4" {
		s.inNetworkOf(n, fmt.Sprintf("ip address add %s/128 dev %s nodad; ip route add %s/64 dev %[2]s src %[1]s metric 1", s.address(n+apart, private, true), device, s.address(0, private, true)))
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

func (s *site) serveNames() {
	conn, err := net.ListenPacket("udp", realhost.WorkstationAddress+":53")
	s.check(err)
	s.t.Cleanup(func() { conn.Close() })
	go func() {
		packet := make([]byte, 512)
		for size, from, err := conn.ReadFrom(packet); err == nil; size, from, err = conn.ReadFrom(packet) {
			var m dnsmessage.Message
			if m.Unpack(packet[:size]) != nil || len(m.Questions) != 1 {
				continue
			}
			m.Response, m.RecursionAvailable, m.Additionals = true, true, nil
			m.Answers, m.RCode = s.answers(m.Questions[0])
			if reply, err := m.Pack(); err == nil {
				conn.WriteTo(reply, from)
			}
		}
	}()
}

func (s *site) answers(q dnsmessage.Question) (answers []dnsmessage.Resource, code dnsmessage.RCode) {
	code = dnsmessage.RCodeNameError
	for _, n := range s.numbers() {
		if !strings.EqualFold(q.Name.String(), hostName(n)+".") {
			continue
		}
		code = dnsmessage.RCodeSuccess
		for _, text := range s.addresses(n) {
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
