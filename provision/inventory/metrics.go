package inventory

import (
	"fmt"
	"net/netip"
)

// MetricsListenURLs are the URLs on which the host's member serves metrics and health. MetricsURL
// always reaches one of them: muster and the kubelet ask there.
func (h Host) MetricsListenURLs() []string {
	wide := endpoint("http", h.Server.MetricsAddress, h.Server.MetricsPort)
	switch ip, err := netip.ParseAddr(h.Server.MetricsAddress); {
	case err != nil || wide == h.MetricsURL():
		return []string{h.MetricsURL()}
	case ip.IsUnspecified():
		return []string{wide}
	}
	return []string{h.MetricsURL(), wide}
}

func (d *document) checkMetricsAddresses(c *Cluster) {
	d.checkMetricsAddress("server.metricsAddress", c.Server.MetricsAddress, len(c.Hosts))
	for i, h := range c.Hosts {
		d.checkMetricsAddress(join(element("controllers", i), "server.metricsAddress"), h.Server.MetricsAddress, 1)
	}
}

func (d *document) checkMetricsAddress(field, address string, hosts int) {
	switch ip, err := netip.ParseAddr(address); {
	case !d.given(field):
	case err != nil || ip.Zone() != "" || ip.IsMulticast():
		d.problem(field, fmt.Sprintf("%q is not an IP address of a host", printable(address)), "write an address without a port, or 0.0.0.0 for all addresses")
	case hosts > 1 && !ip.IsUnspecified() && !ip.IsLoopback():
		d.problem(field, fmt.Sprintf("%d hosts cannot all listen on %s", hosts, address), "write 0.0.0.0, or set server.metricsAddress for each controller")
	}
}
