package clusters

import (
	"fmt"
	"strings"
	"testing"

	"muster/provision/internal/engine"
	"muster/provision/inventory"
	"muster/provision/remote"
	"muster/provision/simulated"
)

// make test-hosts has more of these cases, on real hosts.
func TestRestrictedHostIsRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	refused := func(texts ...string) {
		t.Helper()
		before := l.snapshot()
		l.mustFail(texts...)
		l.mustBeUntouched(before)
	}
	l.hosts[1].Inject(simulated.Faults{NoForwarding: true}) // simulated hosts have no bash
	refused("controller-1: sshd does not forward", "AllowTcpForwarding yes")
	l.hosts[1].Inject(simulated.Faults{})

	l.mountReadOnly(1, "/usr", "/opt")
	refused("controller-1: /opt/bin is on a read-only file system", "server.programDir")
	l.sh(1, "chmod 0700 /opt")
	refused("chmod o+x /opt")
	l.cluster.Hosts[1].SSH = l.cluster.Hosts[0].SSH
	refused("controller-1 is the same machine as controller-0")
}

func TestProgramsStayInTheirDirectory(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	runsFrom := func(host int, dir string) {
		t.Helper()
		if unit := l.sh(host, "cat /etc/systemd/system/musterd.service"); !strings.Contains(unit, "ExecStart="+dir+"/musterd ") {
			t.Errorf("host %d does not use %s:\n%s", host, dir, unit)
		}
	}
	l.mountReadOnly(1, "/usr")
	l.mustApply()
	runsFrom(0, "/usr/local/bin")
	runsFrom(1, "/opt/bin")

	l.mountReadOnly(0, "/usr")
	l.mountReadOnly(1)
	if l.mustApply().Changes != 0 {
		t.Error("other mounts have changed the installation")
	}
	l.load("server: {programDir: /opt/bin}\n")
	l.mustFail("controller-0: the server is installed in /usr/local/bin, not in /opt/bin")
}

// mountReadOnly changes only what the host reports.
func (l *lab) mountReadOnly(host int, points ...string) {
	l.t.Helper()
	var mounts string
	for _, point := range points {
		mounts += "disk " + point + " ext4 ro,relatime 0 0\n"
	}
	l.sh(host, "mkdir -p /proc/self; echo '"+mounts+"root / ext4 rw,errors=remount-ro 0 0' >/proc/self/mounts")
}

func TestPathsAreTriedByTheProgram(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	before := l.snapshot()
	l.hosts[1].Inject(simulated.Faults{Unreachable: []int{l.hosts[0].Ports().Peer}}) // only for its sshd
	if got := l.plan().Listeners; len(got) != 2 || got[1].Peer != l.cluster.Hosts[1].PeerURL() {
		t.Errorf("the plan has the listeners %v", got)
	}
	if warnings := fmt.Sprint(l.events.texts(engine.Warning)); strings.Contains(warnings, "not checked") {
		t.Error(warnings)
	}
	l.hosts[1].Inject(simulated.Faults{FailCommands: map[string]string{"musterctl": "Permission denied"}})
	l.mustPlan()
	l.mustHaveWarned("were not checked: Permission denied")
	l.mustBeUntouched(before)
	l.mustBeTidy()
}

func TestClosedPortIsRefusedUnlessAHookMayOpenIt(t *testing.T) {
	t.Parallel()
	l, master := newKubernetesLab(t)
	before, port := l.snapshot(), l.hosts[0].Ports().Client
	master.Inject(simulated.Faults{Unreachable: []int{port}})
	l.useLargePrograms()
	l.opts.SSH.Kept = new(remote.Kept)
	l.mustFail("the client port of controller-0 cannot be reached from master", fmt.Sprintf("ufw allow %d/tcp", port))
	first := l.takeTraffic()
	l.cluster.Hooks = []inventory.Hook{{On: "before-host"}}
	l.mustPlan()
	l.mustHaveWarned("unless a hook does so")
	if second := l.takeTraffic(); second.Received > first.Received/10 {
		t.Errorf("the program was sent again: %d bytes, then %d", first.Received, second.Received)
	}
	l.opts.SSH.Kept.Close()
	l.mustBeUntouched(before)
	l.mustBeTidy()
}
