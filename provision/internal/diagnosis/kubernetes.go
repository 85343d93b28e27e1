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
func (e Evidence) isExpected(a APIServer) bool {
	unused := e.Use.Is(func(u StoreUse) bool { return !u.HasObjects })
	neverStarted := a.Idle && (unused || e.Setup.Partial)
	return !a.NotFound && !neverStarted
}

// Stores says whether clients can write through a kube-apiserver. It is empty if none is expected to run.
func (e Evidence) Stores(a APIServer) Writes {
	refusedByClients := !a.ServesUntil.IsZero() && a.ServesUntil.Before(e.Now)
	switch {
	case !e.isExpected(a):
		return ""
	case a.down() || refusedByClients || e.leasesEnded():
		return WritesFail
	case a.Ready || a.NoOverride:
		return WritesWork
	}
	if use, ok := e.Use.Get(); ok {
		return use.of(a.Lease)
	}
	return WritesUnknown
}

// kubernetesWrites says whether any kube-apiserver can store. It is empty if muster knows none.
func kubernetesWrites(c *cluster) Writes {
	seen := map[Writes]bool{WritesUnknown: c.MayMissAPIServers()}
	for _, a := range c.apiServers {
		seen[c.Stores(a)] = true
		if a.NotFound && a.Listed && c.Use.Is(StoreUse.written) { // it may be the one that writes
			seen[WritesUnknown] = true
		}
	}
	switch {
	case c.leasesEnded():
		seen = map[Writes]bool{WritesFail: true}
	case seen[WritesUnknown] && c.Use.Is(StoreUse.written):
		seen[WritesWork] = true
	}
	for _, answer := range []Writes{WritesWork, WritesUnknown, WritesFail} {
		if seen[answer] && !c.Setup.Partial {
			return answer
		}
	}
	return ""
}

// The following three rules make sure that a problem says why no kube-apiserver can store.

// apiServersInOutage is for a cluster in which another finding hides the rules on kube-apiservers.
func apiServersInOutage(c *cluster) Findings {
	if kubernetesWrites(c) != WritesFail {
		return nil
	}
	return apiServersBesideProblem(c)
}

// byFindingOnAPIServers hides a rule on the kube-apiservers behind a higher one, which has judged them with more care.
func byFindingOnAPIServers(_ *cluster, higher, _ Finding) bool {
	lacksEncryptionKey := higher.Code == KubernetesKeysDiffer && !higher.Warning
	return lacksEncryptionKey || slices.Contains([]Code{APIServerLockedOut, APIServerOutdated, APIServerNotReady}, higher.Code)
}

func unreadAPIServersInOutage(c *cluster) (found Findings) {
	if kubernetesWrites(c) != WritesFail {
		return nil
	}
	for _, r := range c.failedReads(kubeAPIServer) {
		found = append(found, Finding{
			Where: r.Where, Code: APIServerNotReady, Needs: Machine, Next: status,
			What:   "no kube-apiserver renews its lease in the database, and " + r.cause(),
			Remedy: "start the machine, or repair the access to it; if it is lost, follow docs/cluster-down.md#a-lost-control-plane",
		})
	}
	return found
}

func unexplainedOutage(c *cluster) Findings {
	if kubernetesWrites(c) != WritesFail {
		return nil
	}
	return Findings{{
		Where: Cluster, Code: APIServerNotReady, Needs: Inspection, Next: status,
		What:   "no kube-apiserver renews its lease in the database, and muster does not know why",
		Remedy: "read the logs of the kube-apiservers",
	}}
}

// apiServerNotFound counts the leases, because muster cannot see every kube-apiserver that works.
func apiServerNotFound(c *cluster, a APIServer) (Finding, bool) {
	listed := len(slices.DeleteFunc(slices.Clone(c.apiServers), func(a APIServer) bool { return !a.Listed && !a.Ready }))
	use, known := c.Use.Get()
	missing, remedy := a.Listed && len(use.Leases) < listed && !use.Renewed, "install or start its control plane, or delete the machine from kubernetes.apiservers"
	if a.Stacked && !a.Listed {
		missing = !use.written() && !slices.ContainsFunc(c.apiServers, func(other APIServer) bool { return !other.NotFound })
		remedy = "put its manifest back into /etc/kubernetes/manifests, or create the control plane"
	}
	return Finding{
		Where: a.Machine, Code: APIServerNotReady, Warning: true, Needs: Inspection, Next: status,
		What:   "the cluster has the data of Kubernetes, but this machine has no process, unit or manifest of a kube-apiserver",
		Remedy: remedy,
	}, known && a.NotFound && use.HasNamespaces && missing
}

// withKubernetes puts the state of Kubernetes into a verdict on the members, unless it works.
func withKubernetes(c *cluster, found Findings, v Verdict) Verdict {
	down := "KUBERNETES IS DOWN: no kube-apiserver can write"
	if slices.ContainsFunc(c.apiServers, func(a APIServer) bool { return a.Fails }) { // it may still accept some requests
		down = "KUBERNETES IS DOWN: no kube-apiserver is ready"
	}
	v.Kubernetes = kubernetesWrites(c)
	if v.Kubernetes != "" && v.Writes == WritesFail { // a health check only reads
		v.Kubernetes = WritesFail
	}
	// A kube-apiserver that only keeps its health private is no reason for doubt.
	doubtful := found.has(APIServerNotReady, APIServerLockedOut) || c.MayMissAPIServers()
	if _, lost := found.With(KubernetesLost).First(); lost {
		v.Text = "KUBERNETES LACKS ITS OBJECTS; " + v.Text
	}
	switch {
	case v.Kubernetes == WritesFail && v.Writes == WritesWork:
		v.Text = down + "; " + v.Text
	case v.Kubernetes == WritesFail:
		v.Text += "; " + down
	case v.Kubernetes != WritesWork && v.Writes == WritesWork && doubtful && !c.Setup.Partial:
		v.Text += "; UNKNOWN whether Kubernetes works"
	}
	return v
}
