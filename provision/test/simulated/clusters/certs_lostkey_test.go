package clusters

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/hint"
	"muster/provision/internal/operation/recovery"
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
	l.hosts[0].Close()
	l.hosts[0] = l.newMachine("controller-0", "new")
	l.load("")
	l.loseCAKey("controller-0")
	l.accepts(provision.LostWrites)
	how := provision.RestoreOptions{File: saved.Path, Confirm: agree}
	if _, err := provision.Restore(l.context(), l.cluster, l.opts, how); !strings.Contains(hint.Of(err), "--new-ca") {
		t.Fatalf("error %v, hint %q", err, hint.Of(err))
	}
	how.NewCA = true
	report, err := provision.Restore(l.context(), l.cluster, l.opts, how)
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
	if _, err := provision.RotateCA(l.context(), l.cluster, l.opts, ""); err != nil {
		l.fatal(err)
	}
	l.mustReplace("controller-2")
	l.mustChangeNothing()
}

// apply needs a CA that can sign the new address, and rotate-ca needs members that are ready.
func TestNewAddressWithoutCAKey(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		members int
		stopped bool
		hint    string // of rotate-ca; empty if it works
	}{
		{"one of three is down", 3, true, ""},
		{"the only member is down", 1, true, "muster recover --new-ca"},
		{"the member serves", 1, false, "with its old address"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, c.members)
			l.mustApply()
			if c.stopped {
				l.sh(0, "systemctl stop musterd")
			}
			if err := os.Remove(filepath.Join(l.cluster.PKI.Dir, "ca.key")); err != nil {
				t.Fatal(err)
			}
			var ports []int
			for _, h := range l.hosts {
				ports = append(ports, h.Ports().Client)
			}
			l.loadAddresses(func(i int) string { return []string{"127.0.0.101", "127.0.0.1", "127.0.0.1"}[i] }, ports)
			_, err := provision.RotateCA(l.context(), l.cluster, l.opts, "")
			if (err == nil) != (c.hint == "") || !strings.Contains(hint.Of(err), c.hint) {
				t.Fatalf("error %v, hint %q", err, hint.Of(err))
			}
			switch {
			case err == nil:
				_, err = provision.Apply(l.context(), l.cluster, l.opts)
			case c.stopped:
				if _, err = l.recover(provision.RecoverOptions{Confirm: func(recovery.Choice) (bool, error) {
					return false,
						nil
				}}); !strings.Contains(hint.Of(err), "--new-ca") {
					t.Errorf("before its confirmation, recover does not ask for --new-ca: %v", err)
				}
				_, err = provision.Recover(l.context(), l.cluster, l.opts,
					provision.RecoverOptions{NewCA: true, Confirm: func(recovery.Choice) (bool, error) { return true, nil }})
			default:
				if f := l.status().Findings; len(f) == 0 || !strings.Contains(f[0].Remedy, "the old address of controller-0") {
					t.Errorf("status does not name the old address: %+v", f)
				}
				return
			}
			if err != nil {
				l.fatal(err)
			}
			l.mustBeDone()
		})
	}
}
