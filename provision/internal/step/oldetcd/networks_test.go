package oldetcd

import (
	"net/netip"
	"strings"
	"testing"

	"muster/provision/internal/host/actual"
)

func TestNetworks(t *testing.T) {
	host := actual.Network{Local: []netip.Prefix{
		netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("10.1.0.5/32"), netip.MustParsePrefix("10.2.0.5/32"),
	}}
	urls := func(hosts string) string { return "https://" + strings.ReplaceAll(hosts, " ", ":1,https://") + ":1" }
	for _, c := range []struct{ name, peer, peerListens, client, clientListens, want string }{
		{"one network", "10.1.0.5", "10.1.0.5", "10.1.0.5", "127.0.0.1 10.1.0.5", " "},
		{"two networks", "10.1.0.5", "10.1.0.5", "10.2.0.5", "127.0.0.1 10.2.0.5", "10.1.0.5 10.2.0.5"},
		{"clients on both", "10.1.0.5", "10.1.0.5", "10.2.0.5", "10.1.0.5 10.2.0.5", "10.1.0.5 10.2.0.5"},
		{"all interfaces", "10.1.0.5", "0.0.0.0", "10.2.0.5", "0.0.0.0", "10.1.0.5 10.2.0.5"},
		{"names", "a.peers.test", "10.1.0.5", "a.clients.test", "10.2.0.5", "10.1.0.5 10.2.0.5"},
		{"a name for the same address", "10.1.0.5", "10.1.0.5", "a.test", "10.1.0.5", " "},
		{"a load balancer", "10.1.0.5", "10.1.0.5", "10.9.0.1", "0.0.0.0", " "},
		{"peers behind NAT", "10.9.0.5", "0.0.0.0", "10.2.0.5", "10.2.0.5", " "},
		{"a single member with the default for peers", "localhost", "127.0.0.1", "10.2.0.5", "10.2.0.5", " "},
	} {
		peers, clients := Networks(Etcd{Flags: map[string]string{
			"initial-advertise-peer-urls": urls(c.peer), "listen-peer-urls": urls(c.peerListens),
			"advertise-client-urls": urls(c.client), "listen-client-urls": urls(c.clientListens),
		}}, host)
		if got := peers + " " + clients; got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
