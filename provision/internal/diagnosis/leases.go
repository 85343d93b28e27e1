package diagnosis

import (
	"fmt"
	"slices"

	"muster/provision/base/reading"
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
func (e Evidence) leasesEnded() bool {
	use, known := e.Use.Get()
	mayHaveNone := slices.ContainsFunc(e.APIServers(), func(a APIServer) bool {
		if use.HasIdentities {
			return a.NoReconciler && a.Ready
		}
		return a.NoReconciler || a.Ready
	})
	return known && use.silent() && !mayHaveNone
}

// settled returns the dependents with the health that the leases show of those whose check has given no answer.
func (k Dependents) settled() Dependents {
	if k.Partial || k.Copy { // the leases are in another cluster
		return k
	}
	k.Machines = slices.Clone(k.Machines)
	for i, m := range k.Machines {
		servers, ok := m.Servers.Get()
		if !ok {
			continue
		}
		servers = slices.Clone(servers)
		for j, s := range servers {
			servers[j].Health = k.healthByLease(s)
		}
		k.Machines[i].Servers = reading.Value(servers)
	}
	return k
}

func (k Dependents) healthByLease(s KubeServer) Reading[bool] {
	switch use, known := k.Store.Get(); {
	case !s.Undecided():
	case known && use.of(s.Lease) == WritesWork:
		return reading.Value(false)
	case known && use.of(s.Lease) == WritesFail:
		return reading.Without[bool](reading.Absent(noLease))
	case k.Store.Failed() && s.Health.Present():
		return reading.Without[bool](fmt.Errorf("its lease cannot be read: %w", k.Store.Err()))
	}
	return s.Health
}

// Undecided reports a health check that is private, or has not answered.
func (s KubeServer) Undecided() bool {
	return s.Health.Failed() || s.Health.Is(func(isPublic bool) bool { return !isPublic })
}
