package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
)

// This file has the faults that do no harm until the next restart or renewal.

// KubeEndpoint is the controlPlaneEndpoint of Kubernetes, as a control-plane node has tried it.
type KubeEndpoint struct {
	Machine, Address string
	// Failure is empty if a TLS server has answered.
	Failure string `json:",omitzero"`
}

func readOnlyRoots(c *cluster) (found Findings) {
	for _, h := range only(c.examined, func(h examinedHost) bool { return h.Installed && h.ReadOnlyRoot }) {
		found = append(found, Finding{
			Where: h.Name, Code: ReadOnlyRoot, Warning: true, Needs: Inspection, Next: status,
			What: "the file system of /etc is read-only, so no certificate can be renewed there, and the machine may not boot again",
			Remedy: "read the errors of the disk with " + Command{Exec, h.Name + " -- dmesg --level err"}.String() +
				"; repair it, and mount it writable",
		})
	}
	return found
}

func noRestarts(c *cluster) (found Findings) {
	for _, h := range c.examined {
		settings, ok := h.Settings.Get()
		if !ok || slices.Contains([]string{"", "always", "on-failure"}, settings.Restart) {
			continue
		}
		found = append(found, Finding{
			Where: h.Name, Code: RestartOff, Warning: true, Needs: Inspection, Next: status,
			What: fmt.Sprintf("%s has Restart=%s, so systemd does not start the member again after a crash", h.Unit, settings.Restart),
			Remedy: "delete that line from " + cmp.Or(settings.RestartFile, "the unit") + ", and " +
				Command{Exec, h.Name + " -- systemctl daemon-reload"}.run(),
		})
	}
	return found
}

// deadEndpoints needs the failure on every node, because some load balancers take no connection from the backend that they choose.
func deadEndpoints(c *cluster) (found Findings) {
	if !slices.ContainsFunc(c.apiServers, func(a APIServer) bool { return a.Ready }) { // nothing could answer
		return found
	}
	var tried []KubeEndpoint
	for _, m := range c.APIServerHosts {
		if e, ok := m.Endpoint.Get(); ok {
			tried = append(tried, e)
		}
	}
	for i, e := range tried {
		same := func(other KubeEndpoint) bool { return other.Address == e.Address }
		works := slices.ContainsFunc(tried, func(other KubeEndpoint) bool { return same(other) && other.Failure == "" })
		isDown := slices.ContainsFunc(c.apiServers, func(a APIServer) bool { return a.Machine == e.Machine && !a.Ready })
		isOwn := !slices.ContainsFunc(tried, func(other KubeEndpoint) bool { return same(other) && other.Machine != e.Machine })
		if works || slices.IndexFunc(tried, same) < i || isOwn && isDown {
			continue
		}
		found = append(found, Finding{
			Where: Cluster, Code: EndpointDead, Warning: true, Needs: Network, Next: status,
			What: fmt.Sprintf("no control-plane node reaches a kube-apiserver at the controlPlaneEndpoint %s (%s: %s); "+
				"a kubelet that restarts may not connect again", e.Address, e.Machine, e.Failure),
			Remedy: "repair the load balancer, the virtual IP or the DNS name behind " + e.Address,
		})
	}
	return found
}
