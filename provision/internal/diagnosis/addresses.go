package diagnosis

import (
	"fmt"
	"net/url"
	"strings"
)

// moved reports whether the cluster knows the member of a host by another address than the inventory.
func (c *cluster) moved(h examinedHost) bool {
	if h.hasOldAddress() && c.replaced(h.data.cluster) { // the member list may be that of the later cluster
		return true
	}
	if v, listed := c.voter(h.Name); listed && v.PeerURL != "" {
		return v.PeerURL != h.PeerURL
	}
	return isRelocated(c, h) || h.hasOldAddress()
}

// hasOldAddress reports whether the unit of a host has another peer URL than the inventory.
func (h examinedHost) hasOldAddress() bool {
	return h.InstalledPeerURL != "" && h.InstalledPeerURL != h.PeerURL
}

func (h host) hasLostAddress() bool {
	return h.Facts.Is(func(f Facts) bool { return f.LostAddress != "" })
}

func changedAddresses(c *cluster) (found Findings) {
	for _, h := range only(c.examined, examinedHost.hasIntactData) {
		f := Finding{Where: h.Name, Code: AddressChanged, Next: apply, Remedy: apply.run()}
		switch {
		case c.moved(h):
			f.What = "the inventory has the new address " + h.PeerURL + ", which the cluster does not know yet"
			f.Remedy += " to move the member"
		case h.hasOldAddress() && !h.Serves():
			f.What = fmt.Sprintf("%s has the address %s, but the cluster and the inventory have %s", h.Unit, h.InstalledPeerURL, h.PeerURL)
		case h.NeedsReload && exitLine(h) != "" && !c.applyRefuses(): // a move was interrupted before the reload
			f.Code = MemberFailing
			f.What = fmt.Sprintf("%s has changed, but systemd still starts the earlier version, which exits with %s", h.Unit, exitLine(h))
		default:
			continue
		}
		found = append(found, f)
	}
	return found
}

// unusableAddresses goes by the log, for a host that cannot list its interfaces.
func unusableAddresses(c *cluster) (found Findings) {
	for _, h := range only(c.examined, examinedHost.hasIntactData) {
		if strings.Contains(exitLine(h), "cannot assign requested address") {
			found = append(found, Finding{
				Where: h.Name, Code: AddressChanged, Needs: Inventory, Next: status,
				What:   "the host does not have the address of " + h.PeerURL + " any more",
				Remedy: "enter its new address in the inventory (internalAddress)",
			})
		}
	}
	return found
}

// lostAddresses ranks above the rules on routes and ports, whose symptoms it explains.
func lostAddresses(c *cluster) (found Findings) {
	for _, h := range only(c.examined, examinedHost.hasIntactData) {
		if h.LostAddress == "" || c.moved(h) || h.Answers() {
			continue
		}
		key := "internalAddress"
		if client, err := url.Parse(h.ClientURL); err == nil && client.Hostname() == h.LostAddress && !sameHost(client, h.PeerURL) {
			key = "clientAddress"
		}
		found = append(found, Finding{
			Where: h.Name, Code: AddressChanged, Needs: Inventory, Next: status,
			What:   "no interface of the host has the address " + h.LostAddress + " any more, which its member uses",
			Remedy: "bring back the interface, tunnel or DHCP lease with that address, or enter its new address in the inventory (" + key + ")",
		})
	}
	return found
}

func sameHost(a *url.URL, other string) bool {
	b, err := url.Parse(other)
	return err == nil && a.Hostname() == b.Hostname()
}
