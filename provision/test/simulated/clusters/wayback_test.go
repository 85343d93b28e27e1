package clusters

import (
	"fmt"
	"os"
	"testing"

	"muster/provision"
	"muster/provision/snapshot"
)

// closePrograms makes /usr read-only. A simulated host only reports that, so directories take the names of the temporary programs.
func (l *lab) closePrograms(others ...string) {
	l.mountReadOnly(0, append(others, "/usr")...)
	l.sh(0, "cd /usr/local/bin; mkdir -p .muster-salvage/taken .muster-salvage-etcd/taken .muster-salvage-look/taken")
}

func TestWayBackRunsBesideReadOnlyPrograms(t *testing.T) {
	t.Parallel()
	for _, topology := range []string{"external", "stacked"} {
		t.Run(topology, func(t *testing.T) {
			t.Parallel()
			l := newStackedLab(t, 1)
			l.load(fmt.Sprintf("topology: %s\nserver: {binary: %s}\n", topology, buildEtcd(t)))
			l.mustApply()
			saved := l.mustBackup(snapshot.Place{Dir: l.dir})
			last := l.put(0, "k1", "v")

			l.closePrograms("/opt", "/etc", "/run")
			l.sh(0, "echo 'disk /var/lib ext4 rw,noexec 0 0' >>/proc/self/mounts")
			l.mustRefuseRestore(saved.Path, "has no place to run")

			l.closePrograms()
			report := l.mustRestore(saved.Path, agree)
			before, err := snapshot.Check(l.context(), report.Before)
			if err != nil || before.Revision != last {
				t.Errorf("the way back has %+v, and the last write was %d; %v", before, last, err)
			}
			if topology == "external" {
				l.console(l.hosts[0], "systemctl stop musterd")
				l.mustRecover(provision.RecoverOptions{})
			}
			for _, name := range []string{".muster-salvage", ".muster-salvage-etcd"} {
				if _, err := os.Stat(l.hosts[0].Path("/var/lib/" + name)); !os.IsNotExist(err) {
					t.Errorf("%s is left: %v", name, err)
				}
			}
		})
	}
}
