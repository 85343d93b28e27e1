package clusters

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/plan"
	"muster/provision/remote"
	"muster/provision/simulated"
)

// sh runs a script as root on a simulated host.
func (l *lab) sh(host int, script string) string {
	l.t.Helper()
	d, err := remote.NewDialer(l.opts.SSH)
	if err != nil {
		l.t.Fatal(err)
	}
	defer d.Close() //nolint:errcheck // there is no bastion
	h := l.cluster.Hosts[host]
	conn, err := d.Dial(l.context(), remote.Target{Name: h.Name, Address: h.Address, Port: h.SSH.Port, User: "root", IdentityFile: h.SSH.IdentityFile, HostKey: h.SSH.HostKey})
	if err != nil {
		l.t.Fatal(err)
	}
	defer conn.Close() //nolint:errcheck // the output is there
	result, err := conn.Run(l.context(), remote.Command{Label: script, Script: script})
	if err != nil {
		l.t.Fatal(err)
	}
	return result.Stdout
}

func restarts(changed []string) []string {
	var hosts []string
	for _, text := range changed {
		if host, ok := strings.CutSuffix(text, ": restarted musterd.service"); ok {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

func TestRestartThatDidNotHappenIsMadeUpFor(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	before := l.sh(0, "systemctl show -p MainPID musterd")
	l.load("server:\n  flags: {heartbeat-interval: \"150\"}\n")
	// The run ends between writing the unit and restarting the member.
	ctx, cancel := context.WithCancel(l.context())
	defer cancel()
	opts := l.opts
	opts.Reporter = cutAt(t, point{step: "roll", count: 1}, cancel) // the unit is written
	if _, err := provision.Apply(ctx, l.cluster, opts); err == nil {
		t.Fatal("the interrupted run succeeded")
	}
	if now := l.sh(0, "systemctl show -p MainPID musterd"); now != before {
		t.Fatalf("the member was restarted: %s, then %s", before, now)
	}
	l.mustApply()
	if hosts := restarts(l.events.texts(engine.Changed)); len(hosts) != 1 {
		t.Errorf("changes: %q", l.events.texts(engine.Changed))
	}
	if n := l.mustApply().Changes; n != 0 {
		t.Errorf("%d changes afterwards", n)
	}
}

func TestFailureShowsTheJournal(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.load("server:\n  flags: {heartbeat-interval: \"not-a-number\"}\n")
	_, err := l.apply()
	var f *provision.Failure
	if !errors.As(err, &f) {
		t.Fatalf("%T %v, want a *Failure", err, err)
	}
	details := f.Details()
	for _, want := range []string{"step:    wait until the members are ready", "host:    controller-0", "unit:    controller-0: ActiveState=", "journal:", "heartbeat-interval"} {
		if !strings.Contains(details, want) {
			t.Errorf("the details lack %q:\n%s", want, details)
		}
	}
	if f.Hint() == "" {
		t.Error("no hint")
	}
	// Put right, the same hosts become a cluster.
	l.load("")
	l.mustApply()
}

func TestFailureShowsTheCommand(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.hosts[0].Inject(simulated.Faults{FailCommands: map[string]string{"useradd": "useradd: cannot lock /etc/passwd"}})
	_, err := l.apply()
	var f *provision.Failure
	if !errors.As(err, &f) {
		t.Fatalf("%T %v, want a *Failure", err, err)
	}
	for _, want := range []string{"step:    create the user account", "command: create the user muster", "useradd --system", "output:  useradd: cannot lock /etc/passwd"} {
		if !strings.Contains(f.Details(), want) {
			t.Errorf("the details lack %q:\n%s", want, f.Details())
		}
	}
}

// A flag of all members and the peer port of one, while somebody writes: nothing
// is lost, and the member that moved is found where it is.
func TestRollUnderLoad(t *testing.T) {
	t.Parallel()
	l := newLab(t, 4)
	three := l.hosts[:3]
	l.loadHosts("", three...)
	l.mustApply()
	w := l.startLoad(0, 1, 2)
	l.loadHosts("server:\n  flags: {heartbeat-interval: \"150\"}\n", three...)
	l.cluster.Hosts[1].Server.PeerPort = l.hosts[3].Ports().Peer // which nobody uses
	p := l.mustPlan()
	if i := slices.IndexFunc(p.Changes, func(c plan.Change) bool { return c.Kind == plan.Member && c.Action == plan.Update }); i < 0 || p.Changes[i].Name != "controller-1" {
		t.Errorf("the plan does not tell that controller-1 moves: %+v", p.Changes)
	}
	report := l.mustApply()
	changed := l.events.texts(engine.Changed)
	if hosts := restarts(changed); len(hosts) != 3 || report.Changes != p.Len() {
		t.Errorf("%d changes were planned and %d made: %q", p.Len(), report.Changes, changed)
	}
	l.mustBeDone()
	w.MustBeIn(l.client(1))
	// Every snapshot that was taken first is whole, and there is one.
	saved, err := filepath.Glob(filepath.Join(l.dir, "test-backups", "before-apply", "*.db"))
	if err != nil || len(saved) != 1 {
		t.Errorf("snapshots %q, error %v", saved, err)
	}
}

// A member that fails after the first stops the roll: it is said how far it
// came, and the next run goes on.
func TestRollStopsAtAMember(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.load("server:\n  flags: {heartbeat-interval: \"150\"}\n")
	// The last host is never the first to be changed: of the others, at least
	// one does not lead.
	l.hosts[2].Inject(simulated.Faults{FailCommands: map[string]string{"systemd-analyze": "no"}})
	_, err := l.apply()
	done := len(restarts(l.events.texts(engine.Changed)))
	var failure *provision.Failure
	if !errors.As(err, &failure) || done == 0 || !strings.Contains(failure.Hint(), fmt.Sprintf("%d members were changed and are running, and %d were not changed", done, 3-done)) {
		t.Fatalf("%d members restarted, error %v", done, err)
	}
	l.mustServe()
	l.hosts[2].Inject(simulated.Faults{})
	l.mustApply()
	if hosts := restarts(l.events.texts(engine.Changed)); len(hosts) != 3-done || !slices.Contains(hosts, "controller-2") {
		t.Errorf("restarted %q", hosts)
	}
	l.mustBeDone()
}
