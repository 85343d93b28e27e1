package provision

import (
	"fmt"
	"strings"
	"testing"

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
	peer := l.hosts[0].Ports().Peer
	l.hosts[1].Inject(simulated.Faults{Unreachable: []int{peer}})
	refused("the peer port of controller-0 cannot be reached from controller-1", fmt.Sprintf("ufw allow %d/tcp", peer))
	l.load("hooks: [{on: before-host, run: open-the-ports}]\n")
	l.mustPlan()
	l.mustHaveWarned("unless a hook does so")
	l.load("")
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
