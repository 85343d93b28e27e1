package collector

import (
	"slices"
	"strings"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
)

// Rivals returns the enabled units whose etcd would take a port of a member. The adoption looks after the one that it has replaced.
func Rivals(f actual.Facts, m desired.Member) (all []diagnosis.ConflictingUnit) {
	ours := func(port string) bool {
		return slices.ContainsFunc([]string{m.ClientURL, m.PeerURL, m.MetricsURL}, func(u string) bool { return strings.HasSuffix(u, ":"+port) })
	}
	for _, etcd := range f.EnabledEtcds {
		ports := slices.Concat(orDefault(etcd.ClientPorts, "2379"), orDefault(etcd.PeerPorts, "2380"))
		if at := slices.IndexFunc(ports, ours); at >= 0 && etcd.Unit != f.Adoption.Unit {
			all = append(all, diagnosis.ConflictingUnit{Unit: etcd.Unit, Port: ports[at]})
		}
	}
	return all
}

func orDefault(ports []string, usual string) []string {
	if len(ports) == 0 {
		return []string{usual}
	}
	return ports
}
