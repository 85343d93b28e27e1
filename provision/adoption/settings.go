package adoption

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"

	"muster/provision/engine"
	"muster/provision/inventory"
)

// namesIn returns the DNS names and IP addresses of certificates, sorted.
func namesIn(certificates ...[]byte) (names []string) {
	for _, text := range certificates {
		block, _ := pem.Decode(text)
		if block == nil {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			continue
		}
		for _, name := range cert.DNSNames {
			names = append(names, strings.ToLower(name))
		}
		for _, ip := range cert.IPAddresses {
			names = append(names, ip.String())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// ExtraSANs returns the names in the old certificates that muster does not add by itself. It leaves
// out those of other members, which kubespray puts into every certificate.
func (o *Old) ExtraSANs(hosts []inventory.Host) []string {
	usual := []string{"localhost", "127.0.0.1", "::1"}
	for _, h := range hosts {
		usual = append(usual, h.Name, h.Address, h.InternalAddress)
	}
	return without(o.names, usual)
}

func without(all, some []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(one string) bool { return slices.Contains(some, one) })
}

// losses names the settings of the old member that the new one will not have.
func (a *Adoption) losses(h *engine.Host) (lost []string) {
	old := a.olds[h.Name]
	if old == nil {
		return nil
	}
	if names := without(old.ExtraSANs(a.Cluster.Hosts), a.Cluster.PKI.ExtraSANs); len(names) > 0 {
		lost = append(lost, fmt.Sprintf("the new certificates do not contain %s; add the names that clients use to pki.extraSANs", strings.Join(names, ", ")))
	}
	if urls := without(old.URLs("listen-metrics-urls"), append(h.MetricsListenURLs(), h.MetricsURL())); len(urls) > 0 {
		lost = append(lost, fmt.Sprintf("the metrics move from %s to %s; server.metricsAddress and server.metricsPort change that", strings.Join(urls, ","), strings.Join(h.MetricsListenURLs(), ",")))
	}
	if urls := without(old.URLs("listen-client-urls"), h.ClientListenURLs()); len(urls) > 0 {
		lost = append(lost, fmt.Sprintf("the member listens on %s instead of %s; change the clients that use another address first", strings.Join(h.ClientListenURLs(), ","), strings.Join(urls, ",")))
	}
	if old.Mount != h.Facts.DataMount && old.Mount != "/" {
		lost = append(lost, fmt.Sprintf("the data leaves the disk at %s for the disk at %s; server.dataDir chooses the disk", old.Mount, h.Facts.DataMount))
	}
	return lost
}
