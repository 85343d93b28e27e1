package diagnosis

import (
	"slices"
)

// down reports whether the kube-apiserver is known to store nothing.
func (a APIServer) down() bool {
	hangsWithoutStore := a.NotReady != "" && a.cutOff()
	return a.Stopped != "" || a.NoStore || a.Fails || hangsWithoutStore
}

// isExpected is false for a machine without a kube-apiserver, and for one that waits for the installation of Kubernetes.
func (o Observation) isExpected(a APIServer) bool {
	unused := o.Use.State == Present && !o.Use.Value.HasObjects
	return !a.NotFound && !(a.Idle && (unused || o.Partial))
}

// Stores says whether clients can write through a kube-apiserver. It is empty if none is expected to run.
func (o Observation) Stores(a APIServer) Writes {
	refusedByClients := !a.ServesUntil.IsZero() && a.ServesUntil.Before(o.Now)
	switch {
	case !o.isExpected(a):
		return ""
	case a.down() || refusedByClients || o.leasesEnded():
		return WritesFail
	case a.Ready || a.NoOverride:
		return WritesWork
	}
	return o.Use.Value.of(a.Lease)
}

// kubernetes says whether any kube-apiserver can store. It is empty if muster knows none.
func (d *diagnosis) kubernetes() Writes {
	seen := map[Writes]bool{WritesUnknown: slices.ContainsFunc(d.Gaps, func(g Gap) bool { return g.Topic == KubeAPIServer })}
	for _, a := range d.APIServers {
		seen[d.Stores(a)] = true
		if a.NotFound && a.Listed && d.Use.Value.written() { // it may be the one that writes
			seen[WritesUnknown] = true
		}
	}
	switch {
	case d.leasesEnded():
		seen = map[Writes]bool{WritesFail: true}
	case seen[WritesUnknown] && d.Use.Value.written():
		seen[WritesWork] = true
	}
	for _, answer := range []Writes{WritesWork, WritesUnknown, WritesFail} {
		if seen[answer] && !d.Partial {
			return answer
		}
	}
	return ""
}

// kubernetesDown makes sure that a problem says why no kube-apiserver can store.
func (d *diagnosis) kubernetesDown() {
	if d.kubernetes() != WritesFail || d.has(CertificatesExpired) {
		return
	}
	if !d.askedAPIServers {
		d.apiServers()
	}
	for _, g := range d.Gaps {
		if g.Topic == KubeAPIServer && !d.told(g) {
			d.add(Finding{
				Where: g.Where, Code: APIServerNotReady, Needs: Machine, Next: status,
				What:   "no kube-apiserver renews its lease in the database, and " + g.cause(),
				Remedy: "start the machine, or repair the access to it; if it is lost, follow docs/cluster-down.md#a-lost-control-plane",
			})
		}
	}
	if _, found := d.found.First(); !found {
		d.add(Finding{
			Where: Cluster, Code: APIServerNotReady, Needs: Inspection, Next: status,
			What: "no kube-apiserver renews its lease in the database, and muster does not know why", Remedy: "read the logs of the kube-apiservers",
		})
	}
}

// apiServerNotFound counts the leases, because muster cannot see every kube-apiserver that works.
func (d *diagnosis) apiServerNotFound(a APIServer) (Finding, bool) {
	listed := len(slices.DeleteFunc(slices.Clone(d.APIServers), func(a APIServer) bool { return !a.Listed && !a.Ready }))
	use := d.Use.Value
	missing, remedy := a.Listed && len(use.Leases) < listed && !use.Renewed, "install or start its control plane, or delete the machine from kubernetes.apiservers"
	if a.Stacked && !a.Listed {
		missing = !use.written() && !slices.ContainsFunc(d.APIServers, func(other APIServer) bool { return !other.NotFound })
		remedy = "put its manifest back into /etc/kubernetes/manifests, or create the control plane"
	}
	return Finding{
		Where: a.Machine, Code: APIServerNotReady, Warning: true, Needs: Inspection, Next: status,
		What:   "the cluster has the data of Kubernetes, but this machine has no process, unit or manifest of a kube-apiserver",
		Remedy: remedy,
	}, a.NotFound && use.HasNamespaces && missing
}

// withKubernetes puts the state of Kubernetes into a verdict on the members, unless it works.
func (d *diagnosis) withKubernetes(v Verdict) Verdict {
	down := "KUBERNETES IS DOWN: no kube-apiserver can write"
	if slices.ContainsFunc(d.APIServers, func(a APIServer) bool { return a.Fails }) { // it may still accept some requests
		down = "KUBERNETES IS DOWN: no kube-apiserver is ready"
	}
	v.Kubernetes = d.kubernetes()
	if v.Kubernetes != "" && v.Writes == WritesFail { // a health check only reads
		v.Kubernetes = WritesFail
	}
	// A kube-apiserver that only keeps its health private is no reason for doubt.
	doubtful := d.has(APIServerNotReady, APIServerLockedOut) || slices.ContainsFunc(d.Gaps, func(g Gap) bool { return g.Topic == KubeAPIServer })
	if _, lost := d.found.With(KubernetesLost).First(); lost {
		v.Text = "KUBERNETES LACKS ITS OBJECTS; " + v.Text
	}
	switch {
	case v.Kubernetes == WritesFail && v.Writes == WritesWork:
		v.Text = down + "; " + v.Text
	case v.Kubernetes == WritesFail:
		v.Text += "; " + down
	case v.Kubernetes != WritesWork && v.Writes == WritesWork && doubtful && !d.Partial:
		v.Text += "; UNKNOWN whether Kubernetes works"
	}
	return v
}
