package clusters

import (
	"flag"
	"testing"

	"go.etcd.io/etcd/api/v3/version"

	"muster/pki"
	"muster/provision"
	"muster/provision/test/support/testenv"
)

var etcdMembers = flag.Int("etcd-members", 1, "number of members in the tests that rotate the CA of etcd and restore etcd")

// buildEtcd returns a launcher of the etcd that go.mod names.
func buildEtcd(t *testing.T) string {
	t.Helper()
	return testenv.EtcdLauncher(t, version.Version)
}

// etcd reads its CA bundle once, when it starts: its members are restarted
// where a proof fails, one at a time, and its leaves need no restart.
func TestRotateCAOfEtcd(t *testing.T) {
	t.Parallel()
	l := newLab(t, *etcdMembers)
	l.load("server: {binary: " + buildEtcd(t) + "}\n")
	l.mustApply()
	w := l.startPKIClients()
	before := l.processes()
	l.events.reset()
	if _, err := provision.RenewCertificates(l.context(), l.cluster, l.opts, provision.Renewal{All: true}); err != nil {
		l.fatal(err)
	}
	renewed := l.processes()
	for i := range before {
		if renewed[i] != before[i] {
			t.Errorf("the renewal restarted a member: %q, then %q", before[i], renewed[i])
		}
	}
	if report := l.rotate(pki.Trusting); report.Phase != pki.Trusting {
		t.Errorf("%+v", report)
	}
	trusting := l.processes()
	for i := range renewed {
		if trusting[i] == renewed[i] {
			t.Errorf("a member that does not read its CA again was not restarted: %q", renewed[i])
		}
	}
	if report := l.rotate(""); report.Phase != pki.Settled || !report.Status.Healthy {
		t.Errorf("%+v", report)
	}
	w.stop()
	if c := l.checkCertificates(); !c.OK {
		t.Errorf("in the end: %q", certificateProblems(c))
	}
	l.mustChangeNothing()
	if *etcdMembers == 1 {
		return
	}
	// It opens no port for clients before it has found the other members.
	l.expire(false)
	if _, err := provision.RenewCertificates(l.context(), l.cluster, l.opts, provision.Renewal{}); err != nil {
		l.fatal(err)
	}
	l.expire(true)
	if report := l.rotate(""); report.Phase != pki.Settled || !report.Status.Healthy {
		t.Errorf("%+v", report)
	}
	l.mustChangeNothing()
}
