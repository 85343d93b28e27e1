package provision

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/provision/hint"
	"muster/provision/snapshot"
)

// loseCAKey leaves what muster certs recover would: no CA key, and nothing of a lost host.
func (l *lab) loseCAKey(lostHost string) {
	l.t.Helper()
	for _, name := range []string{"ca.key", filepath.Join("hosts", lostHost)} {
		if err := os.RemoveAll(filepath.Join(l.cluster.PKI.Dir, name)); err != nil {
			l.t.Fatal(err)
		}
	}
}

func TestRestoreWithoutCAKey(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	l.hosts[0] = l.newMachine("controller-0", "new")
	l.load("")
	l.loseCAKey("controller-0")
	how := RestoreOptions{File: saved.Path, Confirm: agree}
	if _, err := Restore(l.context(), l.cluster, l.opts, how); !strings.Contains(hint.Of(err), "--new-ca") {
		t.Fatalf("error %v, hint %q", err, hint.Of(err))
	}
	how.NewCA = true
	report, err := Restore(l.context(), l.cluster, l.opts, how)
	if err != nil {
		l.fatal(err)
	}
	if !report.NewCA || !report.Status.Healthy {
		t.Errorf("%+v", report)
	}
	l.mustHaveWarned("ALL WRITES SINCE THEN ARE LOST")
}

// The lost host misses the rotation, so its record names the old CA.
func TestReplaceWithoutCAKey(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.console(l.hosts[2], "systemctl stop musterd && rm -rf /var/lib/muster")
	l.loseCAKey("controller-2")
	if _, err := RotateCA(l.context(), l.cluster, l.opts, ""); err != nil {
		l.fatal(err)
	}
	l.mustReplace("controller-2")
	l.mustChangeNothing()
}
