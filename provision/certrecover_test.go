package provision

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/pki"
)

// keepCertificates returns a function that writes the present certificates of a host into a directory.
func (l *lab) keepCertificates(host int) func(dir string) {
	l.t.Helper()
	names, _ := filepath.Glob(l.hosts[host].Path("/etc/muster/pki") + "/*.*")
	kept := map[string][]byte{}
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			l.t.Fatal(err)
		}
		kept[filepath.Base(name)] = text
	}
	return func(dir string) {
		for name, text := range kept {
			if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
				l.t.Fatal(err)
			}
		}
	}
}

func TestDirectoryIsLostWhileHostsAreInDifferentPhases(t *testing.T) {
	t.Parallel()
	for phase, previous := range map[pki.Phase]pki.Phase{pki.Trusting: pki.Settled, pki.Issuing: pki.Trusting, pki.Dropping: pki.Issuing} {
		t.Run(string(phase), func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 3)
			l.mustApply()
			if previous != pki.Settled {
				l.rotate(previous)
			}
			write := l.keepCertificates(0)
			l.rotate(phase)
			write(l.hosts[0].Path("/etc/muster/pki"))
			if err := os.RemoveAll(l.cluster.PKI.Dir); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				if _, err := RecoverCertificates(l.context(), l.cluster, l.opts); err != nil {
					l.fatal(err)
				}
			}
			if s := l.status(); !s.Healthy {
				t.Errorf("%+v", s.Findings)
			}
			l.rotate("")
			if c := l.checkCertificates(); !c.OK {
				t.Errorf("after a new rotation: %q", certificateProblems(c))
			}
		})
	}
}

func TestCertificatesOfTwoClustersAreNotRecovered(t *testing.T) {
	t.Parallel()
	l, other := newLab(t, 3), newLab(t, 1)
	l.mustApply()
	other.mustApply()
	other.keepCertificates(0)(l.hosts[2].Path("/etc/muster/pki"))
	if err := os.RemoveAll(l.cluster.PKI.Dir); err != nil {
		t.Fatal(err)
	}
	if _, err := RecoverCertificates(l.context(), l.cluster, l.opts); err == nil || !strings.Contains(err.Error(), "controller-2 does not trust") {
		t.Errorf("the error is %v", err)
	}
}

func TestCAOfOneHostDoesNotBecomeOurs(t *testing.T) {
	t.Parallel()
	l, other := newLab(t, 3), newLab(t, 1)
	l.mustApply()
	other.mustApply()
	ours, err1 := os.ReadFile(filepath.Join(l.cluster.PKI.Dir, "ca.crt"))
	theirs, err2 := os.ReadFile(filepath.Join(other.cluster.PKI.Dir, "ca.crt"))
	err := os.WriteFile(l.hosts[2].Path("/etc/muster/pki/ca.crt"), append(ours, theirs...), 0o600)
	if err := errors.Join(err1, err2, err, os.RemoveAll(l.cluster.PKI.Dir)); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := RecoverCertificates(l.context(), l.cluster, l.opts); err != nil {
			l.fatal(err)
		}
		if former := pki.FormerCAs(l.cluster.PKI.Dir); len(former) > 0 {
			t.Errorf("the former CAs are %s", former)
		}
	}
}

func TestDamagedCAOnAllHostsIsNamed(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	err := os.WriteFile(l.hosts[0].Path("/etc/muster/pki/ca.crt"), []byte("damaged"), 0o600)
	if err := errors.Join(err, os.RemoveAll(l.cluster.PKI.Dir)); err != nil {
		t.Fatal(err)
	}
	if _, err := RecoverCertificates(l.context(), l.cluster, l.opts); err == nil || !strings.Contains(err.Error(), "ca.crt of controller-0 is damaged") {
		t.Errorf("the error is %v", err)
	}
}
