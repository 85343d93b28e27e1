package converge

import (
	"net/netip"
	"testing"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/inventory"
)

func TestOnlyASeparateNetworkOfANewHostIsAwaited(t *testing.T) {
	for name, c := range map[string]struct{ address, internal, client, clusterID, want string }{
		"attached":    {address: "192.0.2.1", internal: "10.1.0.5"},
		"late":        {address: "10.1.0.5", internal: "10.2.0.5", want: "10.2.0.5"},
		"for clients": {address: "10.1.0.5", internal: "10.1.0.5", client: "10.3.0.5", want: "10.3.0.5"},
		"behind NAT":  {address: "192.0.2.1", internal: "192.0.2.1"},
		"a member":    {address: "10.1.0.5", internal: "10.2.0.5", clusterID: "a1"},
	} {
		h := &engine.Host{Host: inventory.Host{Address: c.address, InternalAddress: c.internal, ClientAddress: c.client}}
		var f actual.Facts
		f.Record.ClusterID, f.Network.Local = c.clusterID, []netip.Prefix{netip.MustParsePrefix("10.1.0.5/32")}
		if got := lateAddress(h, f); got != c.want {
			t.Errorf("%s: waits for %q, want %q", name, got, c.want)
		}
	}
}
