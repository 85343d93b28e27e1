// Package hostname finds the host that a command line names by its address.
package hostname

import (
	"net/netip"
	"slices"
	"strings"

	"muster/provision/inventory"
)

// Of returns the name of the one machine that has an address. It returns a name, and any other word, as it is.
func Of(word string, clusters ...*inventory.Cluster) string {
	machines := map[string][]string{}
	for _, c := range clusters {
		for _, h := range c.Hosts {
			machines[h.Name] = append(machines[h.Name], h.Address, h.InternalAddress, h.ClientHost())
		}
		for _, a := range c.APIServers() {
			machines[a.Name] = append(machines[a.Name], a.Address)
		}
	}
	address := strings.TrimSuffix(strings.ToLower(word), ".")
	if ip, err := netip.ParseAddr(strings.Trim(word, "[]")); err == nil {
		address = ip.String()
	}
	var found []string
	for name, addresses := range machines {
		if slices.Contains(addresses, address) {
			found = append(found, name)
		}
	}
	if machines[word] != nil || len(found) != 1 {
		return word
	}
	return found[0]
}

// OfEach is Of for several words.
func OfEach(words []string, clusters ...*inventory.Cluster) (names []string) {
	for _, word := range words {
		names = append(names, Of(word, clusters...))
	}
	return names
}
