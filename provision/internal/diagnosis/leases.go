package diagnosis

import (
	"slices"
)

// written reports that a kube-apiserver has stored something in the last seconds.
func (u StoreUse) written() bool { return len(u.Leases) > 0 || u.Renewed }

// silent reports that Kubernetes has used the cluster, and that no kube-apiserver renews a lease.
func (u StoreUse) silent() bool { return u.HasNamespaces && !u.written() }

// of says what the leases show of the kube-apiserver with an address, which may be empty.
func (u StoreUse) of(lease string) Writes {
	switch {
	case slices.Contains(u.Leases, lease):
		return WritesWork
	case lease != "" && u.HasNamespaces, u.silent() && u.HasIdentities:
		return WritesFail
	}
	return WritesUnknown
}

const noLease = "it does not renew its lease in the database"

// leasesEnded reports that no kube-apiserver stores, whatever its health check says. That check only reads.
func (o Observation) leasesEnded() bool {
	use := o.Use.Value
	mayHaveNone := slices.ContainsFunc(o.APIServers, func(a APIServer) bool {
		if use.HasIdentities {
			return a.NoReconciler && a.Ready
		}
		return a.NoReconciler || a.Ready
	})
	return use.silent() && !mayHaveNone
}

// settled returns the dependents with the health that the leases show of those whose check has given no answer.
func (k Dependents) settled() Dependents {
	k.Machines = slices.Clone(k.Machines)
	for i := range k.Machines {
		servers := slices.Clone(k.Machines[i].Servers.Value)
		for j, s := range servers {
			switch shown := k.Store.Value.of(s.Lease); {
			case !s.Undecided() || k.Partial || k.Copy:
			case shown == WritesWork:
				servers[j].Health = Reading[bool]{State: Present}
			case shown == WritesFail:
				servers[j].Health = Reading[bool]{State: Absent, Error: noLease}
			case k.Store.State == Failed && s.Health.State == Present:
				servers[j].Health = Reading[bool]{State: Failed, Error: "its lease cannot be read: " + k.Store.Error}
			}
		}
		k.Machines[i].Servers.Value = servers
	}
	return k
}

// Undecided reports a health check that is private, or has not answered.
func (s KubeServer) Undecided() bool {
	return s.Health.State == Failed || (s.Health.State == Present && !s.Health.Value)
}
