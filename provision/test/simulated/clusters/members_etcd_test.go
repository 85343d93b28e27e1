package clusters

import "testing"

// The members of etcd's own server are added, rolled, replaced and removed in
// the same way.
func TestMembersOfEtcd(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	all := l.hosts
	server := "server: {binary: " + buildEtcd(t) + "}\n"
	l.loadHosts(server, all[0])
	l.mustApply()
	w := l.startLoad(0)
	for _, n := range []int{3, 2, 3} {
		if n == 3 && len(l.cluster.Hosts) == 2 { // who was removed comes back as a new member
			l.loadHosts(server, all...)
			l.mustReplace("controller-2")
			continue
		}
		l.loadHosts(server, all[:n]...)
		l.mustApply()
		l.mustBeDone()
	}
	l.loadHosts("server: {binary: "+l.cluster.Hosts[0].Server.Binary+", flags: {heartbeat-interval: \"150\"}}\n", all...)
	l.mustApply()
	l.mustBeDone()
	w.MustBeIn(l.client(2))
}
