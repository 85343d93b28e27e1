package converge

import (
	"net/netip"
	"testing"

	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
)

func TestServingIsOnTheHost(t *testing.T) {
	const inUnit, inInventory = "https://10.0.0.1:2379", "https://10.0.0.2:2379"
	want := desired.Host{Units: []desired.Unit{{Path: "unit"}}, Member: desired.Member{ClientURL: inInventory, MetricsURL: "http://127.0.0.1:2381"}}
	for name, c := range map[string]struct{ socket, url string }{
		"the member listens":        {"10.0.0.1:2379", inUnit},
		"behind NAT":                {"192.168.0.1:2379", inUnit},
		"behind a forwarded port":   {"127.0.0.1:2381", inUnit},
		"the sockets are unknown":   {"", inUnit},
		"a clone that cannot start": {"0.0.0.0:22", inInventory},
	} {
		have := actual.Facts{
			Unit: actual.UnitFact{Active: "activating"}, SocketsUnknown: c.socket == "",
			Files: map[string]actual.FileFact{
				"unit": {Text: "[Service]\nExecStart=/usr/local/bin/musterd --advertise-client-urls=" + inUnit + "\n"},
			},
		}
		if c.socket != "" {
			have.Sockets = []actual.Socket{{Address: netip.MustParseAddrPort(c.socket)}}
		}
		if got := serving(want, have).ClientURL; got != c.url {
			t.Errorf("%s: muster asks %s, want %s", name, got, c.url)
		}
	}
}
