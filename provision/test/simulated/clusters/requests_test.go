package clusters

import "testing"

// A simulated host has no kubectl.
func TestRequestsBesideUnknownPodsAreRefused(t *testing.T) {
	t.Parallel()
	l := newStackedLab(t, 1)
	l.cluster.Hosts[0].Server.Resources.Requests.CPU = "500m"
	l.mustPlan()

	l.sh(0, "mkdir -p /var/log/pods/default_tenant_0b5e7c1a-1111-2222-3333-444455556666")
	before := l.snapshot()
	l.mustFail("cannot tell whether the higher server.resources.requests fit", "kubectl")
	l.mustBeUntouched(before)
}
