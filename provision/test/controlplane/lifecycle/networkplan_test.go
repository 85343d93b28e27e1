package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// network is how the hosts of TestLife are connected.
type network struct {
	// private is a second interface, which the inventory has as internalAddress.
	private bool
	// extra is a further address, which the kernel prefers as the source: "second", "virtual" or "none".
	extra string
	// family is "IPv4", "IPv6" or "both".
	family string
	// naming is what the inventory has: "addresses", or names from "DNS", "hosts" or SSH "aliases".
	naming string
	// nat gives the workstation addresses that the hosts do not have.
	nat, smallMTU, firewall, password bool
	// trap is one of traps. Lives under Kubernetes have none.
	trap string
}

// A trap is a property of a network on which a check can differ from a member.
const (
	slowDNS      = "slow-DNS"
	deadFirstDNS = "dead-first-DNS"
	deadDNS      = "dead-DNS"
	filteredIPv6 = "filtered-IPv6"
	bySource     = "firewall-by-source"
	clouds       = "no-shared-network"
	noHairpin    = "no-hairpin"
	podNetwork   = "Pod-network"
)

var traps = []string{slowDNS, deadFirstDNS, deadDNS, filteredIPv6, bySource, clouds, noHairpin, podNetwork, "", "", ""}

// withTrap gives a network the trap of a seed, and the shape that the trap needs.
func (n network) withTrap(seed uint64) network {
	n.trap = traps[seed%uint64(len(traps))]
	switch n.trap {
	case slowDNS, deadFirstDNS, deadDNS:
		n.naming, n.private = "DNS", false
	case filteredIPv6:
		n.naming, n.private, n.family = "DNS", false, "IPv4"
	case bySource:
		n.naming, n.extra, n.family = "addresses", "second", "IPv4"
	case clouds:
		n.naming, n.nat, n.private, n.family = "addresses", true, false, "IPv4"
	case noHairpin:
		n.naming, n.nat, n.private, n.family = "hosts", true, false, "IPv4"
	case podNetwork:
		n.firewall = true
	}
	return n
}

func (n network) values() []string {
	either := func(is bool, yes string) string { return map[bool]string{true: yes, false: "no-" + yes}[is] }
	return []string{
		either(n.private, "private"), "extra=" + n.extra, n.family, n.naming,
		either(n.nat, "NAT"), either(n.smallMTU, "small-MTU"), either(n.firewall, "firewall"), either(n.password, "password"),
	}
}

func (n network) String() string {
	return strings.TrimSpace(strings.Join(append(n.values(), n.trap), " "))
}

func networkOf(seed uint64) network {
	dealer := rand.New(rand.NewPCG(seed/deck, 3))
	card := func() int { return dealer.Perm(deck)[seed%deck] }
	of := func(values ...string) string { return values[card()%len(values)] }
	return network{
		private: card() < 3, extra: of("none", "second", "virtual"), family: of("IPv4", "IPv6", "both"), naming: of("addresses", "DNS", "hosts", "aliases"),
		nat: card() < 3, smallMTU: card() < 3, firewall: card() < 3, password: card() < 3,
	}
}

func TestTwentySeedsHaveAllNetworks(t *testing.T) {
	const values = 2 + 3 + 3 + 4 + 4*2
	for first := range uint64(100) {
		seen := map[string]bool{}
		for seed := first; seed < first+2*deck; seed++ {
			for i, value := range networkOf(seed).values() {
				seen[fmt.Sprint(i, value)] = true
			}
		}
		if len(seen) != values {
			t.Fatalf("the seeds from %d have only %v", first, seen)
		}
	}
}
