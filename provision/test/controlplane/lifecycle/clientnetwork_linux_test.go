package lifecycle

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"muster/kvserver/test/support/writer"
	"muster/provision/test/support/testenv/realhost"
)

var etcdProgram = flag.String("life.etcd", "", "an etcd for TestClientNetwork")

// TestClientNetwork has the peers on the private network, and the kube-apiservers on the first one.
// Each subtest needs the network of a new process.
func TestClientNetwork(t *testing.T) {
	if *kubernetes == "" {
		t.Skip("make test-client-network runs it")
	}
	t.Run("musterd", func(t *testing.T) {
		l := lifeWithTwoNetworks(t, "")
		l.step("install", l.installForClients)
		l.forClients("add", func() { l.moveClients(true) })
		l.operateForClients()
		l.forClients("remove", func() { l.moveClients(false) })
	})
	t.Run("etcd", func(t *testing.T) {
		if *etcdProgram == "" {
			t.Skip("needs -life.etcd")
		}
		l := lifeWithTwoNetworks(t, *etcdProgram)
		l.clientNetwork = true
		l.step("install", l.installForClients)
		l.operateForClients()
		l.forClients("remove", func() { l.moveClients(false) })
		l.forClients("add", func() { l.moveClients(true) })
	})
}

func lifeWithTwoNetworks(t *testing.T, server string) *life {
	l := newLife(t, plan{
		layout:  layout{members: 3, apart: true, pods: true},
		network: network{private: true, extra: "none", family: "IPv4", naming: "addresses"},
	}, 1)
	l.server = server
	return l
}

// clientAddress is where the kube-apiservers reach the members on a controller.
func (l *life) clientAddress(m *realhost.Host) string {
	if l.clientNetwork {
		return m.Address
	}
	return l.memberAddress(m)
}

func (l *life) installForClients() {
	l.plane.start(l.installMembers()...)
	l.startWriter(writer.ConfigMaps)
	l.saveKubernetesKeys()
	l.checkClients()
}

func (l *life) moveClients(apart bool) {
	l.clientNetwork = apart
	l.listControllers()
	l.muster("apply --yes")
}

func (l *life) operateForClients() {
	l.forClients(replace, l.replace)
	l.forClients(renew, func() { l.do(renew) })
	l.forClients(restore, func() {
		w := l.writers[writer.ConfigMaps]
		saved := w.Acknowledged()
		l.muster("backup before.db")
		l.muster("restore before.db --yes-lose-writes " + mainCluster)
		w.KeepOnly(saved)
	})
}

func (l *life) forClients(job string, do func()) {
	l.step(job, func() {
		do()
		l.retire()
		l.checkClients()
		if outage := l.longestOutage(); job != restore && outage > longestOutage {
			l.fatalf("the API was away for %.1f s", outage.Seconds())
		}
	})
}

func (l *life) checkClients() {
	l.kubernetesWorks()
	l.within(settlePatience, func() error {
		_, err := l.status(mainCluster)
		return err
	})
	l.muster("plan") // exits with 2 if changes are due
	for _, m := range l.controllers {
		listening := strings.Fields(m.Must("ss -Hltn 'sport = :2379 or sport = :2380' | tr -s ' ' | cut -d ' ' -f 4 | sort -t : -k 2"))
		want := []string{l.clientAddress(m) + ":2379", "127.0.0.1:2379", l.memberAddress(m) + ":2380"}
		if fmt.Sprint(listening) != fmt.Sprint(want) {
			l.fatalf("%s listens on %v, want %v", m.Name, listening, want)
		}
		for _, server := range l.plane.machines() {
			server.Must("grep -F 'https://" + want[0] + "' " + manifests + "/" + apiServer + ".yaml")
		}
	}
}
