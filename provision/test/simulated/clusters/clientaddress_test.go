package clusters

import (
	"fmt"
	"net"
	"slices"
	"testing"
)

func TestClientAddressIsAddedChangedAndRemoved(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	const peers = 73
	l.moveToNetwork(peers)
	id := l.mustApply().Status.ClusterID
	l.put(0, "key", "before")
	for _, clients := range []int{74, 75, peers} {
		for i := range l.cluster.Hosts {
			if l.cluster.Hosts[i].ClientAddress = onNetwork(clients, i); clients == peers {
				l.cluster.Hosts[i].ClientAddress = ""
			}
		}
		if got := l.mustApply().Status.ClusterID; got != id {
			t.Fatalf("the cluster %s has become %s", id, got)
		}
		l.mustBeDone()
		for i, h := range l.hosts {
			open := slices.DeleteFunc([]int{peers, 74, 75}, func(network int) bool {
				conn, err := net.Dial("tcp", net.JoinHostPort(onNetwork(network, i), fmt.Sprint(h.Ports().Client)))
				return err != nil || conn.Close() != nil
			})
			if !slices.Equal(open, []int{clients}) || l.keys(i)["key"] != "before" {
				t.Errorf("%s serves %v on the networks %v, want %d", h.Name(), l.keys(i), open, clients)
			}
		}
	}
}
