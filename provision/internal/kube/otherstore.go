package kube

import (
	"context"
	"slices"

	"muster/provision/desired"
	"muster/provision/engine"
	"muster/provision/internal/evidence"
)

// NeedsFiles returns why a machine must keep the certificates of its kube-apiserver when the hosts of the
// inventory are reset, or "". Former members and a copy have the CA of the cluster that the machine uses.
// The cause elsewhere, which may be empty, counts if no kube-apiserver runs there.
func (p Plane) NeedsFiles(ctx context.Context, a *engine.Host, elsewhere string) string {
	machine, err := evidence.ReadComponents(ctx, a.Remote)
	if err != nil {
		return "it is not known which members it uses: " + err.Error()
	}
	for _, c := range slices.Concat(machine.Processes, machine.InEngine) {
		if c.CA.Path != desired.KubernetesCA && c.Client.Path != desired.KubernetesCert {
			continue
		}
		elsewhere = ""
		user := caller{component: component{Component: c, host: a}}
		for _, s := range c.OtherStores(p.Run.Cluster, a.Name) {
			if !p.leadsOnlyTo(ctx, user, s, p.Run.Cluster.Hosts, true) {
				return "it uses " + s.Address() + ", which is no member of this inventory"
			}
		}
	}
	return elsewhere
}
