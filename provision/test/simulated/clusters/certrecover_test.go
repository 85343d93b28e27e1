package clusters

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"muster/pki"
	"muster/provision"
	"muster/provision/internal/host/desired"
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
				if _, err := provision.RecoverCertificates(l.context(), l.cluster, l.opts); err != nil {
					l.fatal(err)
				}
			}
			if s := l.status(); !s.Healthy {
				t.Errorf("%+v", s.Findings)
			}
			l.accepts(provision.Outage) // the hosts trust two earlier CAs, and the records of the exports are lost
			l.rotate("")
			if c := l.checkCertificates(); !c.OK {
				t.Errorf("after a new rotation: %q", certificateProblems(c))
			}
		})
	}
}

func TestLostDirectoryBesideWrongCertificates(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	other, _, err := pki.Open(filepath.Join(l.dir, "other-pki"), pki.Keys{}).Ensure(t.Context(), desired.Certificates(l.cluster))
	ours, unread := os.ReadFile(filepath.Join(l.cluster.PKI.Dir, "ca.crt"))
	if err := errors.Join(err, unread); err != nil {
		t.Fatal(err)
	}
	theirs := other.Hosts["controller-2"]
	for _, c := range []struct {
		name    string
		hosts   []int
		files   map[string][]byte
		refusal string
	}{
		{"certificates of another cluster", []int{2}, map[string][]byte{"ca.crt": other.CA, "server.crt": theirs.Server.Cert, "peer.crt": theirs.Peer.Cert, "healthcheck-client.crt": other.HealthcheckClient.Cert}, "controller-2 does not trust"},
		{"damaged CA on all hosts", []int{0, 1, 2}, map[string][]byte{"ca.crt": []byte("damaged")}, "ca.crt of controller-0 is damaged"},
		{"a further CA", []int{2}, map[string][]byte{"ca.crt": slices.Concat(ours, other.CA)}, ""},
	} {
		l.row(c.name, func(t *testing.T) {
			err := os.RemoveAll(l.cluster.PKI.Dir)
			for _, i := range c.hosts {
				dir := l.hosts[i].Path("/etc/muster/pki")
				defer l.keepCertificates(i)(dir)
				for name, text := range c.files {
					err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), text, 0o600))
				}
			}
			if err != nil {
				t.Fatal(err)
			}
			for range 2 {
				if _, err := provision.RecoverCertificates(l.context(), l.cluster, l.opts); c.refusal != "" {
					l.mustSay(err, c.refusal)
				} else if err != nil {
					l.fatal(err)
				}
				if former := pki.FormerCAs(l.cluster.PKI.Dir); len(former) > 0 {
					t.Errorf("the former CAs are %s", former)
				}
			}
		})
	}
}
