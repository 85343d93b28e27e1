package preflight

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/remote"
)

func hostWith(addresses string) *engine.Host {
	h := &engine.Host{}
	n := &h.Facts.Network
	n.Uplinks = []string{"eth0"}
	for pair := range strings.FieldsSeq(addresses) {
		name, text, _ := strings.Cut(pair, "=")
		ip := netip.MustParseAddr(text)
		n.Local, n.Addresses = append(n.Local, netip.PrefixFrom(ip, ip.BitLen())),
			append(n.Addresses, actual.InterfaceAddress{Interface: name, IP: ip})
		n.Subnets = append(n.Subnets, netip.PrefixFrom(ip, 24))
	}
	return h
}

func TestOwnAddresses(t *testing.T) {
	for addresses, want := range map[string]string{
		"eth0=10.1.0.5 eth0=2001:db8::5 docker0=172.17.0.1":                                "10.1.0.5",
		"eth0=10.0.2.15 eth1=192.168.56.5":                                                 "192.168.56.5",
		"eth0=10.1.0.5 eth0=10.1.0.6":                                                      "10.1.0.5 10.1.0.6",
		"eth0=10.0.2.15 vxlan.calico=10.244.1.0 cilium_host=10.0.1.7 kube-ipvs0=10.96.0.1": "",
		"eth0=10.0.2.15": "",
	} {
		h := hostWith(addresses)
		if got := strings.Join(ownAddresses(h, []*engine.Host{h, hostWith("eth0=10.0.2.15")}), " "); got != want {
			t.Errorf("%s: %q, want %q", addresses, got, want)
		}
		if !collector.LacksAddress(h.Facts, "192.0.2.1") || collector.LacksAddress(h.Facts, want) {
			t.Errorf("%s: own and foreign addresses are confused", addresses)
		}
	}
}

func TestHintForAWrongAddressKeepsThePrivateNetwork(t *testing.T) {
	for _, c := range []struct{ addresses, written, want string }{
		{"eth0=10.1.0.5 eth1=10.2.0.5", "10.2.0.6", "set internalAddress: 10.2.0.5 for"},
		{"eth0=10.1.0.5 eth1=10.2.0.5 eth2=10.3.0.5", "10.22.0.5", "reach: 10.2.0.5 or 10.3.0.5"},
		{"eth0=10.1.0.5", "10.1.0.6", "set internalAddress: 10.1.0.5 for"},
		{"eth0=10.1.0.5", "10.2.0.5", "attach the network of 10.2.0.5"},
		{"eth0=203.0.113.5", "10.2.0.5", "attach the network of 10.2.0.5"},
	} {
		h, written, want := hostWith(c.addresses), c.written, c.want
		h.Address, h.InternalAddress, h.Remote = "10.1.0.5", written, &remote.Host{}
		e := &Exam{Host: h, run: &engine.Run{Hosts: []*engine.Host{h}}, found: &Error{}}
		if err := Name(e); err != nil || !strings.Contains(fmt.Sprint(e.found.Problems), want) {
			t.Errorf("%s: %v, error %v, want %q", written, e.found.Problems, err, want)
		}
	}
}
