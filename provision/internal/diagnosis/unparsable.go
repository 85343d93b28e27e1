package diagnosis

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"muster/kvserver/report"
)

// mostUnparsable keeps a scan of the network from filling the screen.
const mostUnparsable = 5

// unparsableCertificates only warns, because anybody who reaches the client port can send such a certificate.
func unparsableCertificates(c *cluster) (found Findings) {
	reasons := map[string]string{}
	for _, h := range c.hosts {
		condition, ok := h.Condition.Get()
		if !ok {
			continue
		}
		for _, refused := range condition.Unparsable {
			reasons[machineAt(c, h, refused.Address)] = refused.Reason
		}
	}
	machines := slices.Sorted(maps.Keys(reasons))
	for _, machine := range machines[:min(len(machines), mostUnparsable)] {
		what := "a new certificate"
		if strings.Contains(reasons[machine], "IPv4-mapped") { // this only chooses the words
			what += " without an address such as ::ffff:127.0.0.1"
		}
		found = append(found, Finding{
			Where: Cluster, Code: ClientUnparsable, Warning: true, Needs: PKI, Next: status,
			What: fmt.Sprintf("the client at %s is locked out: its certificate cannot be parsed (%q)", machine, reasons[machine]),
			Remedy: fmt.Sprintf("give it %s, for example from muster certs export --client NAME DIR; this warning ends %d minutes after "+
				"its last attempt", what, report.UnparsableKept/time.Minute),
		})
	}
	return found
}

// machineAt names the machine from which a member has seen a connection, if it is a host of the inventory.
func machineAt(c *cluster, member host, address string) string {
	if address == report.OwnMachine {
		return member.Name
	}
	for _, h := range c.hosts {
		for _, text := range []string{h.PeerURL, h.ClientURL} {
			if u, err := url.Parse(text); err == nil && u.Hostname() == address {
				return h.Name
			}
		}
	}
	return address
}
