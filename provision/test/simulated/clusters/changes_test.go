package clusters

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/plan"
)

// loadAddresses loads the inventory with other internal addresses and client ports.
func (l *lab) loadAddresses(internal func(i int) string, clientPorts []int) {
	l.t.Helper()
	var b strings.Builder
	fmt.Fprintf(&b, "cluster: test\nssh:\n  user: root\n  identityFile: %s\ncontrollers:\n", filepath.Join(l.dir, "id"))
	for i, h := range l.hosts {
		p := h.Ports()
		fmt.Fprintf(&b, "  - name: %s\n    address: 127.0.0.1\n    internalAddress: %s\n    ssh: {port: %d, hostKey: %q}\n    server: {clientPort: %d, peerPort: %d, metricsPort: %d}\n",
			h.Name(), internal(i), p.SSH, h.Fingerprint(), clientPorts[i], p.Peer, p.Metrics)
	}
	l.loadText(b.String())
}

// Members with new addresses or ports are restarted one at a time, although the next process
// answers elsewhere: they are asked where they are now.
func TestNewAddressesKeepTheQuorum(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	id := l.mustApply().Status.ClusterID
	ports := []int{l.hosts[0].Ports().Client, l.hosts[1].Ports().Client, l.hosts[2].Ports().Client}
	for _, change := range []struct {
		name     string
		internal func(i int) string
		ports    []int
	}{
		{"internal addresses", func(i int) string { return fmt.Sprintf("127.0.0.%d", 101+i) }, ports},
		{"client ports", func(i int) string { return fmt.Sprintf("127.0.0.%d", 101+i) }, freePorts(t, 3)},
	} {
		t.Run(change.name, func(t *testing.T) {
			l.loadAddresses(change.internal, change.ports)
			if now := l.mustApply().Status.ClusterID; now != id {
				t.Errorf("cluster %s became %s", id, now)
			}
			restarts := 0
			for _, e := range l.events.all() {
				if e.Kind == engine.Changed && strings.HasPrefix(e.Text, "restarted") {
					restarts++
				}
				if strings.HasPrefix(e.Text, "saved ") && restarts > 0 {
					t.Error("the snapshot was saved after a restart")
				}
			}
			if restarts != 3 || !slices.ContainsFunc(l.events.texts(engine.Note), func(s string) bool { return strings.Contains(s, "saved ") }) {
				t.Errorf("%d restarts: %v", restarts, l.events.all())
			}
			l.mustBeDone()
		})
	}
}

// A restart that is due since an interrupted run is done while the member answers at its old address.
func TestNewAddressesAfterAnInterruptedRun(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	ports := freePorts(t, 3)
	same := func(int) string { return "127.0.0.1" }
	for _, end := range []point{
		{step: "roll", count: 1}, // a member has its new unit
		{step: "roll", count: 2}, // a member has restarted
	} {
		l.loadAddresses(same, ports)
		ctx, cancel := context.WithCancel(l.context())
		opts := l.opts
		opts.Reporter = cutAt(t, end, cancel)
		_, err := provision.Apply(ctx, l.cluster, opts)
		cancel()
		if err == nil {
			t.Fatalf("the run that was to end with %v succeeded", end)
		}
		l.mustApply()
		if notes := l.events.texts(engine.Note); !slices.ContainsFunc(notes, func(s string) bool { return strings.Contains(s, "saved ") }) {
			t.Errorf("after %v the members were restarted together: %v", end, l.events.all())
		}
		l.mustBeDone()
		ports = freePorts(t, 3)
	}
}

// A member that is down cannot announce its new address, as when the host has lost the old one.
func TestNewAddressOfAStoppedMember(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.sh(2, "systemctl stop musterd")
	ports := []int{l.hosts[0].Ports().Client, l.hosts[1].Ports().Client, l.hosts[2].Ports().Client}
	l.loadAddresses(func(i int) string { return []string{"127.0.0.1", "127.0.0.1", "127.0.0.103"}[i] }, ports)
	l.mustApply()
	l.mustBeDone()
}

// lose destroys the machine of a host: a bare one has its name and address.
func (l *lab) lose(i int) {
	l.t.Helper()
	if err := l.hosts[i].Close(); err != nil {
		l.t.Fatal(err)
	}
	l.hosts[i] = l.newMachine(l.hosts[i].Name(), fmt.Sprintf("new machine %d of %d", len(l.events.all()), i))
}

// Two of five machines are lost: they are replaced in one call, or one after the other.
func TestReplaceTwoOfFive(t *testing.T) {
	t.Parallel()
	l := newLab(t, 5)
	id := l.mustApply().Status.ClusterID
	l.lose(1)
	l.lose(3)
	l.load("")
	report, err := provision.ReplaceHosts(l.context(), l.cluster, l.opts, []string{"controller-1", "controller-3"})
	if err != nil {
		l.fatal(err)
	}
	if !report.Status.Healthy || report.Status.ClusterID != id {
		t.Fatalf("status %+v", report.Status)
	}
	l.mustBeDone()
	l.lose(0)
	l.lose(4)
	l.load("")
	for _, host := range []string{"controller-0", "controller-4"} {
		if report, err = provision.Replace(l.context(), l.cluster, l.opts, host); err != nil {
			l.fatal(err)
		}
	}
	if !report.Status.Healthy || report.Status.ClusterID != id {
		t.Fatalf("status %+v", report.Status)
	}
	l.mustBeDone()
}

// A member can be replaced while another machine does not answer at all.
func TestReplaceBesideAnUnreachableHost(t *testing.T) {
	t.Parallel()
	l := newLab(t, 5)
	l.mustApply()
	l.lose(1)
	l.load("")
	if err := l.hosts[3].Close(); err != nil {
		t.Fatal(err)
	}
	report, err := provision.Replace(l.context(), l.cluster, l.opts, "controller-1")
	if err != nil {
		l.fatal(err)
	}
	for _, m := range report.Status.Members {
		if m.Healthy == (m.Name == "controller-3") {
			t.Errorf("member %+v", m)
		}
	}
}

// After the members of a stopped cluster answer, the operator is asked again before a change that
// the first plan could not list.
func TestUnplannedChangesAreAskedAbout(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.console(l.hosts[0], "systemctl stop musterd")
	l.loadHosts("", l.hosts[0])
	var plans []*plan.Plan
	l.opts.Confirm = func(_ context.Context, p *plan.Plan) (bool, error) {
		plans = append(plans, p)
		return len(plans) < 2, nil
	}
	if _, err := l.apply(); !errors.Is(err, provision.ErrDeclined) || len(plans) != 2 {
		t.Fatalf("%d plans, %v", len(plans), err)
	}
	lists := func(p *plan.Plan) bool {
		return slices.ContainsFunc(p.Changes, func(c plan.Change) bool { return c.Kind == plan.Member && c.Action == plan.Remove })
	}
	if lists(plans[0]) || !lists(plans[1]) {
		t.Errorf("the plans are %+v and %+v", plans[0].Changes, plans[1].Changes)
	}
	l.opts.Confirm = nil // as with --yes
	if report := l.mustApply(); len(report.Status.Members) != 1 {
		t.Errorf("members %+v", report.Status.Members)
	}
}

// Who approves the start of a stopped member unseen has not approved the removal of others.
func TestNobodyApprovesRemovalsUnseen(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.mustApply()
	l.console(l.hosts[0], "systemctl stop musterd")
	l.loadHosts("", l.hosts[0])
	_, err := l.apply()
	if _, ok := errors.AsType[*converge.UnplannedError](err); !ok {
		t.Fatalf("apply returns %v", err)
	}
}

// A reset with the data leaves none, also none that was moved aside earlier; and it says when the
// rest of a running cluster needs the member.
func TestResetSaysAndRemovesEverything(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.lose(2)
	l.load("")
	l.mustReplace("controller-2")
	aside := l.hosts[0].Path("/var/lib/muster.replaced-1f")
	if err := os.Mkdir(aside, 0o700); err != nil {
		t.Fatal(err)
	}
	l.loadHosts("", l.hosts[0])
	var shown []string
	l.mustReset(provision.ResetOptions{Data: true, Confirm: func(removal map[string][]string) (bool, error) {
		shown = removal["controller-0"]
		return true, nil
	}})
	text := strings.Join(shown, "\n")
	for _, want := range []string{"VOTES IN A RUNNING CLUSTER with 2 members", "/var/lib/muster.replaced-1f"} {
		if !strings.Contains(text, want) {
			t.Errorf("the list lacks %q:\n%s", want, text)
		}
	}
	left, err := filepath.Glob(l.hosts[0].Path("/var/lib/muster*"))
	if err != nil || len(left) > 0 {
		t.Errorf("left: %q, %v", left, err)
	}
}

// A host leaves the cluster while clients write, with the leadership if it has that, and nothing of
// muster's is left on it.
func TestRemoveHost(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	w := l.startLoad(0, 1)
	leader := slices.IndexFunc(l.status().Members, func(m provision.MemberStatus) bool { return m.Leader })
	l.events.reset()
	shown := 0
	yes := provision.ResetOptions{Data: true, Confirm: func(removal map[string][]string) (bool,
		error) {
		shown = len(removal)
		return true, nil
	}}
	if _, err := provision.Remove(l.context(), l.cluster, l.opts, l.hosts[leader].Name(), yes); err != nil {
		l.fatal(err)
	}
	if shown != 1 || exists(t, l.hosts[leader].Path("/var/lib/muster")) || exists(t, l.hosts[leader].Path("/etc/muster")) {
		t.Errorf("%d hosts were shown; changes %q", shown, l.events.texts(engine.Changed))
	}
	rest := slices.Delete(slices.Clone(l.hosts), leader, leader+1)
	l.loadHosts("", rest...)
	l.mustBeDone()
	w.MustBeIn(l.client(slices.Index(l.hosts, rest[0])))
	// One of two must not leave while the other one does not answer.
	l.console(rest[1], "systemctl stop musterd")
	_, err := provision.Remove(l.context(), l.cluster, l.opts, rest[0].Name(), yes)
	if err == nil || !exists(t, rest[0].Path("/var/lib/muster")) {
		t.Errorf("without a quorum: %v", err)
	}
}

// A removed member that returns while no other member answers is refused before anything changes.
func TestRemovedMemberReturnsToAStoppedCluster(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.loadHosts("", l.hosts[0])
	l.mustApply()
	l.console(l.hosts[0], "systemctl stop musterd")
	l.load("")
	l.mustFail("controller-1: ", "which was removed from the cluster, and no other member answers", "run muster replace controller-1")
	if changes := l.events.texts(engine.Changed); len(changes) > 0 {
		t.Errorf("changes before the refusal: %q", changes)
	}
	l.loadHosts("", l.hosts[0])
	l.mustApply()
	l.load("")
	if _, err := provision.ReplaceHosts(l.context(), l.cluster, l.opts, []string{"controller-1", "controller-2"}); err != nil {
		l.fatal(err)
	}
	l.mustBeDone()
}
