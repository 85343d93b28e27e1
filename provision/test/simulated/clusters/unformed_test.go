package clusters

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/provision"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/plan"
	"muster/provision/simulated"
)

func TestOnlyAClusterThatNeverHadALeaderIsCleared(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.opts.ReadyTimeout = 3 * time.Second
	l.hosts[1].Inject(simulated.Faults{FailCommands: map[string]string{"systemd-analyze": "broken"}})
	l.loadHosts("", l.hosts[:2]...)
	l.opts.Concurrency = 1 // the first host has its unit before the second one fails
	l.mustFail("broken")
	l.opts.ReadyTimeout, l.opts.Concurrency = 30*time.Second, 0
	l.console(l.hosts[0], "systemctl start --no-block musterd; until [ -e /var/lib/muster/member.json ]; do sleep 0.1; done")
	plansClearing := func() bool {
		p, _ := provision.Plan(l.context(), l.cluster, l.opts)
		return p != nil && slices.ContainsFunc(p.Changes, func(c plan.Change) bool { return c.Task == plan.MoveDataAside })
	}
	l.loadHosts("", l.hosts[0], l.hosts[2])
	if !plansClearing() {
		t.Fatal("the plan keeps the data")
	}
	l.mustApply()
	if !slices.ContainsFunc(l.events.texts(engine.Changed), func(text string) bool { return strings.Contains(text, "renamed the data") }) {
		t.Errorf("the changes are %q", l.events.texts(engine.Changed))
	}
	l.mustBeDone()
}

func TestCopyOfAMemberIsCleared(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.loadHosts("", l.hosts[0])
	l.mustApply()
	l.console(l.hosts[0], "systemctl stop musterd")
	for _, dir := range []string{"/etc/muster", "/etc/systemd/system", "/var/lib/muster"} {
		if err := os.CopyFS(l.hosts[1].Path(dir), os.DirFS(l.hosts[0].Path(dir))); err != nil {
			t.Fatal(err)
		}
	}
	l.console(l.hosts[0], "systemctl start musterd")
	l.loadHosts("", l.hosts...)
	if fix := hint.Of(l.mustFail("this host is a copy of controller-0")); !strings.Contains(fix, "muster remove controller-1 --data") {
		t.Fatalf("the hint is %q", fix)
	}
	if _, err := provision.Remove(l.context(), l.cluster, l.opts, "controller-1",
		provision.ResetOptions{Data: true, Confirm: func(map[string][]string) (bool, error) { return true, nil }}); err != nil {
		l.fatal(err)
	}
	l.mustApply()
}
