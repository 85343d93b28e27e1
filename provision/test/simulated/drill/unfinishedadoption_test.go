//go:build linux

package drill

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"muster/provision/internal/step/oldetcd"
	"muster/provision/test/support/installers"
	"muster/provision/test/support/testenv"
)

// installOldEtcd gives the machines the etcd of another installer.
func (e *episode) installOldEtcd() {
	e.createWorkstation()
	e.clientPKI = filepath.Join(e.dir, "old-pki")
	old := installers.Cluster{Installer: oldetcd.Etcdadm, Program: testenv.Program(e.t, "etcd"), PKI: e.clientPKI}
	for i := range e.members {
		e.machines = append(e.machines, e.newMachine(fmt.Sprintf("controller-%d", i), nil))
		old.Hosts = append(old.Hosts, e.machines[i].host)
	}
	_, err := old.Install(e.t.Context())
	e.must(err)
	e.writeInventory()
	if !within(time.Minute, func() bool { return len(e.client.serving(e.machines)) == e.members }) {
		e.fail(brokenDrill, "the old etcd does not serve")
	}
	e.write(e.machines)
}

// settleAdoption follows status until the cluster is that of muster or of the old installer, and reports the former.
func (e *episode) settleAdoption() bool {
	isRecorded := func(m *machine) bool { return m.on() && exists(m.path("etc/muster/adopted.json")) }
	for range maxSteps {
		f := e.status().first()
		e.note("muster status: %s", describe(f))
		switch {
		case f.Code == "interrupted" || f.Code == "writes-blocked":
			r := e.runNamed(f.Next)
			if strings.Contains(hints(r.text), "--force-new-cluster") {
				e.forceNewCluster()
			} else if r.code != 0 {
				e.fail(adviceRefused, "%s", r.problem())
			}
		case !slices.ContainsFunc(e.machines, isRecorded):
			e.checkOldEtcd()
			return false
		case f.Needs != "machine" || e.provide(f.Needs) != provided:
			return true
		}
	}
	e.fail(noProgress, "the adoption does not end")
	return false
}

// forceNewCluster is etcd's own repair of a lost majority.
func (e *episode) forceNewCluster() {
	e.note("the operator restarts etcd with --force-new-cluster")
	script := "echo ETCD_FORCE_NEW_CLUSTER=true >>/etc/etcd/etcd.env && systemctl restart etcd.service"
	if output, code := e.machines[0].host.Console(e.t.Context(), script); code != 0 {
		e.fail(brokenDrill, "%s", output)
	}
}

// checkOldEtcd demands that the remaining members of the old etcd have all writes, and take more.
func (e *episode) checkOldEtcd() {
	left := slices.DeleteFunc(slices.Clone(e.machines), func(m *machine) bool { return !m.on() || !exists(m.path("etc/etcd")) })
	if len(left) == 1 && len(e.client.serving(left)) == 0 {
		e.forceNewCluster()
	}
	for _, m := range left {
		if !within(patience, func() bool { _, ok := e.client.put(e.t.Context(), m.endpoint()); return ok }) {
			e.fail(notServing, "the old etcd on %s takes no writes", m.name)
		}
		state, err := e.client.read(m.endpoint())
		e.must(err)
		if lost := e.model.required().without(state); len(lost) > 0 {
			e.fail(silentLoss, "the old etcd on %s lacks %v", m.name, lost)
		}
	}
}
