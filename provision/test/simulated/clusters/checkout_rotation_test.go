package clusters

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"muster/pki"
	"muster/provision"
	"muster/provision/etcdclient"
	"muster/provision/internal/host/desired"
	"muster/provision/simulated"
)

// exportApp exports the client "app" from a job, whose files are gone afterwards. It returns a check that the client works.
func (l *lab) exportApp() (mustWork func()) {
	l.t.Helper()
	store := provision.Certificates(l.cluster, l.opts)
	pair, _, err := store.Client(l.context(), desired.Certificates(l.cluster), "app")
	l.must(err)
	l.must(store.NoteCopy(l.context(), pki.ExportOf(store.Trusted(), "app", pair), pki.Destination{}))
	config, err := etcdclient.TLS(store.Trusted(), pair)
	l.must(err)
	return func() {
		l.t.Helper()
		client, err := etcdclient.Connect("", l.cluster.Hosts[0].ClientURL(), config, new(net.Dialer).DialContext)
		l.must(err)
		defer client.Close()
		_, err = client.Put(l.context(), "app", "works")
		l.must(err)
	}
}

func (l *lab) installedCAs(host int) []string {
	return pki.NameCAs([]byte(l.sh(host, "cat /etc/muster/pki/ca.crt")))
}

func (l *lab) rotationFails(texts ...string) {
	l.t.Helper()
	_, err := provision.RotateCA(l.context(), l.cluster, l.opts, "")
	l.mustSay(err, texts...)
}

func (l *lab) mustRecoverCertificates() (missing []string) {
	l.t.Helper()
	recovery, err := provision.RecoverCertificates(l.context(), l.cluster, l.opts)
	l.must(err)
	return recovery.Missing
}

func TestNextJobDropsTheCAOfACancelledOne(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	appWorks, checkOut := l.exportApp(), l.commit()
	cancelJob := func() (lost string) {
		l.rotate(pki.Trusting)
		checkOut()
		return l.installedCAs(0)[1]
	}

	lost := cancelJob()
	if details := l.mustPlan().Of("controller-0")[0].Details; !slices.Contains(details, "loses access: every certificate of the CA "+lost) {
		t.Errorf("the plan does not show the CA that leaves: %q", details)
	}
	l.mustApply()
	l.mustHaveWarned("git pull")
	if cas := l.installedCAs(0); len(cas) != 1 {
		t.Errorf("after apply the host trusts %q", cas)
	}
	appWorks()

	lost = cancelJob()
	l.rotationFails("would lock out", "app")
	if cas := l.installedCAs(0); len(cas) != 2 || slices.Contains(cas, lost) {
		t.Errorf("after rotate-ca the host trusts %q", cas)
	}
	appWorks()
}

func TestCAThatMayBeInUseIsNotDropped(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	checkOut := l.commit()

	// A colleague admits the clients of another cluster.
	other := pki.Open(filepath.Join(t.TempDir(), "pki"), pki.Keys{})
	foreign, _, err := other.Ensure(l.context(), desired.Certificates(l.cluster))
	l.must(err)
	own := provision.Certificates(l.cluster, l.opts).Trusted()
	l.must(os.WriteFile(filepath.Join(l.cluster.PKI.Dir, "ca.crt"), slices.Concat(own, foreign.CA), 0o644))
	l.mustApply()
	l.rotate(pki.Trusting)
	checkOut()
	l.mustFail("is outdated")

	// The host that is away may have the first certificate of the new CA.
	for i := range l.hosts {
		l.must(os.WriteFile(l.hosts[i].Path("/etc/muster/pki/ca.crt"), own, 0o644))
	}
	l.rotate(pki.Trusting)
	checkOut()
	l.hosts[0].Inject(simulated.Faults{RefuseConnections: true})
	l.mustFail("is outdated")
	l.hosts[0].Inject(simulated.Faults{})
	l.mustPlan()
}

// The colleague has given the new CA to clients, so the rotation must go on with that CA.
func TestRotationSurvivesAnOutdatedClone(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.load(l.recipients())
	l.mustApply()
	outdated := l.commit()
	l.rotate(pki.Trusting)
	appWorks, colleague, newCA := l.exportApp(), l.commit(), l.installedCAs(0)[1]
	outdated()
	l.mustApply()
	appWorks()

	colleague()
	l.rotationFails("which no host trusts", "an outdated checkout")
	l.mustApply()
	l.rotate(pki.Issuing)
	if signer := l.installedCAs(0)[0]; signer != newCA {
		t.Errorf("%s signs, and the clients were given %s", signer, newCA)
	}
	appWorks()
}

// The colleague's run has ended between the switch in the directory and the first host.
func TestSwitchedRotationSurvivesAnOutdatedClone(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	outdated := l.commit()
	l.rotate(pki.Trusting)
	l.must(provision.Certificates(l.cluster, l.opts).SwitchCA(l.context()))
	colleague := l.commit()
	outdated()
	l.mustApply()
	colleague()
	l.rotate("")
}

func TestRecoveryFromALostCAKeepsTheClients(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		// committed is the phase in the repository, and lost the one that the cancelled job has reached.
		committed, lost pki.Phase
		keyIsLost       bool
	}{
		"the new CA signs":                  {pki.Settled, pki.Issuing, false},
		"the old CA is dropped":             {pki.Settled, pki.Settled, true},
		"the new CA was committed":          {pki.Trusting, pki.Issuing, false},
		"the committed CA is the only one":  {pki.Trusting, pki.Settled, false},
		"only the last phase was cancelled": {pki.Issuing, pki.Settled, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 1)
			l.load(l.recipients())
			l.mustApply()
			l.exportApp()
			checkOut := l.commit()
			var appWorks func()
			for _, phase := range []pki.Phase{pki.Trusting, pki.Issuing, pki.Settled} {
				l.rotate(phase)
				if phase == c.committed && phase != pki.Settled {
					checkOut = l.commit()
				}
				if appWorks = l.exportApp(); phase == c.lost {
					break
				}
			}
			checkOut()
			l.freshClone()
			l.mustFail("is outdated", "if it is lost, run muster certs recover")

			if missing := l.mustRecoverCertificates(); slices.Contains(missing, "ca.key") != c.keyIsLost {
				t.Errorf("still missing: %q", missing)
			}
			if !c.keyIsLost {
				l.mustApply()
			}
			appWorks()
			if c.lost == pki.Issuing || c.keyIsLost { // else the rotation has only to archive the old CA
				l.rotationFails("would lock out", "app")
			} else {
				l.rotate("")
			}
			appWorks()
			l.accepts(provision.Outage)
			l.rotate("")
			if cas := l.installedCAs(0); len(cas) != 1 {
				t.Errorf("in the end the host trusts %q", cas)
			}
		})
	}
}

func TestRecoveryTakesNoCAOfAnotherCluster(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.loadHosts("", l.hosts[0])
	l.mustApply()
	first := l.commit()
	l.must(os.RemoveAll(l.cluster.PKI.Dir))
	l.freshClone()
	l.loadHosts("", l.hosts[1])
	l.mustApply()
	first()
	l.freshClone()
	_, err := provision.RecoverCertificates(l.context(), l.cluster, l.opts)
	l.mustSay(err, "the hosts trust a different CA")
}
