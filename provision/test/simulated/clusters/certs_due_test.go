package clusters

import (
	"slices"
	"strings"
	"testing"
	"time"

	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/plan"
)

// newDueLab returns a cluster whose certificates are valid and due for renewal.
func newDueLab(t *testing.T) *lab {
	t.Helper()
	l := newLab(t, 3)
	l.mustApply()
	l.age(12*time.Hour, false)
	return l
}

func TestPlanAsksMembersBeforeRenewal(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	isRemoval := func(c plan.Change) bool { return c.Action == plan.Remove && c.Name == "controller-2" }
	mustPlanRemoval := func(when, extra string) {
		t.Helper()
		l.loadHosts(extra, l.hosts[:2]...)
		if !slices.ContainsFunc(l.mustPlan().Changes, isRemoval) {
			t.Errorf("%s: the plan does not remove controller-2", when)
		}
		l.load("")
	}
	mustPlanRemoval("with another algorithm", "pki: {keyAlgorithm: rsa-2048}\n")
	l.age(12*time.Hour, false)
	mustPlanRemoval("with due certificates", "")
}

func TestRollBackWithDueCertificates(t *testing.T) {
	t.Parallel()
	l := newDueLab(t)
	l.load("server:\n  flags: {heartbeat-interval: nonsense}\n")
	l.mustFail("it was rolled back and is running")
	for i := range l.hosts {
		if strings.Contains(l.sh(i, "cat /etc/systemd/system/musterd.service"), "nonsense") {
			t.Errorf("controller-%d has a unit that does not start", i)
		}
	}
	l.load("")
	l.mustApply()
	if c := l.checkCertificates(); !c.OK {
		t.Errorf("in the end: %q", certificateProblems(c))
	}
}

func TestReplaceWithDueCertificates(t *testing.T) {
	t.Parallel()
	l := newDueLab(t)
	w := l.startLoad(0, 1)
	l.console(l.hosts[2], "systemctl stop musterd && rm -rf /var/lib/muster")
	l.events.reset()
	if _, err := provision.Replace(l.context(), l.cluster, l.opts, "controller-2"); err != nil {
		l.fatal(err)
	}
	w.MustBeIn(l.client(2))
	for _, change := range l.events.texts(engine.Changed) {
		if !strings.Contains(change, "controller-2") {
			t.Errorf("a change of something else: %s", change)
		}
	}
	if warnings := l.events.texts(engine.Warning); !strings.Contains(strings.Join(warnings, "\n"), "run muster certs renew") {
		t.Errorf("warnings: %q", warnings)
	}
}

func TestHealWithDueCertificates(t *testing.T) {
	t.Parallel()
	l := newDueLab(t)
	l.load("heal: true\n")
	w := l.startLoad(0, 1)
	l.damage(l.hosts[2])
	if got := l.heal(); !slices.Equal(got.Replaced, []string{"controller-2"}) || got.Renewed == 0 {
		t.Errorf("after the repair: %+v", got)
	}
	w.MustBeIn(l.client(2))
	l.mustBeDone()
}
