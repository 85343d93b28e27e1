package clusters

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/kvserver/test/support/writer"
	"muster/provision"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/plan"
)

// startLoad writes through some members in turn.
func (l *lab) startLoad(hosts ...int) *writer.Writer {
	var clients []*clientv3.Client
	for _, i := range hosts {
		clients = append(clients, l.client(i))
	}
	return writer.Start(l.t, writePause, writer.ToStore(2*time.Second, clients...))
}

// mustBeDone demands that another apply finds nothing to do.
func (l *lab) mustBeDone() {
	l.t.Helper()
	if again := l.mustApply(); again.Changes != 0 {
		l.t.Errorf("%d changes were left: %q", again.Changes, l.events.texts(engine.Changed))
	}
}

func TestGrowAndShrinkUnderLoad(t *testing.T) {
	t.Parallel()
	l := newLab(t, 5)
	all := l.hosts
	l.loadHosts("", all[0])
	id := l.mustApply().Status.ClusterID
	w := l.startLoad(0)
	for _, n := range []int{3, 5, 3} {
		l.loadHosts("", all[:n]...)
		p := l.mustPlan()
		report := l.mustApply()
		if report.Status.ClusterID != id {
			t.Fatalf("with %d members the cluster is %s, was %s", n, report.Status.ClusterID, id)
		}
		if changed := l.events.texts(engine.Changed); p.Len() != report.Changes {
			t.Errorf("%d changes were planned and %d made:\n%+v\n%q", p.Len(), report.Changes, p.Changes, changed)
		}
		if restarted := restarts(l.events.texts(engine.Changed)); len(restarted) > 0 {
			t.Errorf("restarted for a change of the members: %q", restarted)
		}
		l.mustBeDone()
	}
	w.MustBeIn(l.client(2))
	for _, h := range all[3:] { // who was removed stops, and keeps everything
		deadline := time.Now().Add(20 * time.Second)
		for h.UnitState("musterd")["ActiveState"] == "active" && h.UnitState("musterd")["SubState"] == "running" {
			if time.Now().After(deadline) {
				t.Fatalf("%s still runs: %v", h.Name(), h.UnitState("musterd"))
			}
			<-time.After(50 * time.Millisecond)
		}
		if !exists(t, h.Path("/var/lib/muster")) {
			t.Errorf("%s has lost its data", h.Name())
		}
	}
	// A host that was removed does not come back with its old data unasked.
	l.loadHosts("", all[:4]...)
	l.mustFail("controller-3", "which was removed from the cluster")
}

// Wherever a run that adds a member ends, the next one finishes it.
func TestAddingGoesOn(t *testing.T) {
	t.Parallel()
	l := newLab(t, 5)
	all := l.hosts
	l.loadHosts("", all[0])
	l.mustApply()
	for i, end := range []point{
		{step: "members", count: 1},                       // controller-1 is a learner
		{step: "members", count: 1, host: "controller-2"}, // it has its unit
		{step: "members", count: 3, host: "controller-3"}, // it runs
		{step: "members", count: 5},                       // controller-4 votes
	} {
		l.loadHosts("", all[:i+2]...)
		ctx, cancel := context.WithCancel(l.context())
		opts := l.opts
		opts.Reporter = cutAt(t, end, cancel)
		_, err := provision.Apply(ctx, l.cluster, opts)
		cancel()
		if err == nil {
			t.Fatalf("the run that was to end with %v succeeded", end)
		}
		l.mustApply()
		l.mustBeDone()
	}
}

// A dead member that is not in the inventory any more goes before anything
// else; one that would take the quorum with it does not go at all.
func TestDeadMembersAreRemoved(t *testing.T) {
	t.Parallel()
	l := newLab(t, 4)
	all := l.hosts
	l.loadHosts("", all[:3]...)
	l.mustApply()
	l.console(all[2], "systemctl stop musterd")
	l.loadHosts("", all[0], all[1], all[3]) // 2 is replaced by 3
	l.mustApply()
	changed := l.events.texts(engine.Changed)
	removed := slices.IndexFunc(changed, func(s string) bool { return strings.Contains(s, "removed the member controller-2") })
	added := slices.IndexFunc(changed, func(s string) bool { return strings.Contains(s, "added controller-3") })
	if removed < 0 || added < removed {
		t.Errorf("changes %q", changed)
	}
	l.mustBeDone()
}

// A cluster that has grown comes back from a reset, where no unit tells any more
// who founded it, and from a stop of all its members while a flag changes.
func TestGrownClusterComesBack(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.loadHosts("", l.hosts[0])
	id := l.mustApply().Status.ClusterID
	l.load("")
	l.mustApply()
	l.mustReset(provision.ResetOptions{})
	if now := l.mustApply().Status.ClusterID; now != id {
		t.Errorf("cluster %s came back as %s", id, now)
	}
	l.mustBeDone()
	for _, h := range l.hosts {
		l.console(h, "systemctl stop musterd")
	}
	l.load("server:\n  flags: {heartbeat-interval: \"150\"}\n")
	l.mustApply()
	l.mustBeDone()
}

// Two clusters of one inventory's name do not become one, whichever answers
// first, and nothing is changed on the way.
func TestTwoClustersStayTwo(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.loadHosts("", l.hosts[1])
	l.mustApply()
	l.loadHosts("", l.hosts[0])
	l.opts.NewCluster = true
	l.mustFail("cluster test exists") // it runs on the other host
	l.systemctl("stop", 1)
	l.mustApply()
	l.systemctl("start", 1)
	l.opts.NewCluster = false
	l.load("")
	l.mustFail("controller-1: this host is in cluster ", "two clusters cannot be merged")
	path := l.hosts[1].Path("/etc/muster/cluster.json")
	var record actual.Record
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &record)
	}
	record.ClusterID, record.MemberID = "", "" // as before its first verification
	if err == nil {
		text, err = json.Marshal(record)
	}
	if err == nil {
		err = os.WriteFile(path, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	l.mustFail("controller-1: /var/lib/muster holds the data of a member that is not in the member list of the running cluster")
	if changed := l.events.texts(engine.Changed); len(changed) > 0 {
		t.Errorf("changes: %q", changed)
	}
}

func (l *lab) mustPlan() *plan.Plan {
	l.t.Helper()
	p, err := provision.Plan(l.context(), l.cluster, l.opts)
	if err != nil {
		l.fatal(err)
	}
	return p
}

// While the only member of the inventory is stopped, nobody can say who else is in the
// cluster. The plan says so, and what it did not list is not removed.
func TestOnlyPlannedMembersAreRemoved(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.console(l.hosts[0], "systemctl stop musterd")
	l.loadHosts("", l.hosts[0])
	planned, err := provision.Plan(l.context(), l.cluster, l.opts)
	if err != nil {
		l.fatal(err)
	}
	var text strings.Builder
	if err := planned.WriteText(&text, false); err != nil || !strings.Contains(text.String(), "no member answers") || strings.Contains(text.String(), "remove") && !strings.Contains(text.String(), "removed only") {
		t.Errorf("the plan is\n%s%v", &text, err)
	}
	l.opts.Approved = planned.Fingerprint()
	_, err = l.apply()
	if _, ok := errors.AsType[*converge.UnplannedError](err); !ok {
		t.Fatalf("apply returns %v", err)
	}
	if removed := l.events.texts(engine.Changed); slices.ContainsFunc(removed, func(s string) bool { return strings.Contains(s, "removed the member") }) {
		t.Fatalf("changes %q", removed)
	}
	// The next plan lists the removals, and does them.
	l.opts.Approved = ""
	if report := l.mustApply(); len(report.Status.Members) != 1 {
		t.Errorf("members %+v", report.Status.Members)
	}
}
