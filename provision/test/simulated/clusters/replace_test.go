package clusters

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/plan"
	"muster/provision/simulated"
)

// mustReplace replaces the member of a host and demands a verified cluster and
// that nothing is left to do.
func (l *lab) mustReplace(name string) {
	l.t.Helper()
	l.events.reset()
	report, err := provision.Replace(l.context(), l.cluster, l.opts, name)
	if err != nil {
		l.fatal(err)
	}
	if !report.Status.Healthy || report.Changes == 0 {
		l.t.Fatalf("after the replacement: %+v", report)
	}
	l.mustBeDone()
}

// newMachine starts a bare host.
func (l *lab) newMachine(name, dir string) *simulated.Host {
	l.t.Helper()
	h, err := simulated.StartHost(simulated.HostOptions{Name: name, Dir: filepath.Join(l.dir, dir), AuthorizedKey: l.key})
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() {
		if err := h.Close(); err != nil {
			l.t.Error(err)
		}
	})
	return h
}

func TestReplaceByANewMachine(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	id := l.mustApply().Status.ClusterID
	w := l.startLoad(0, 1)
	if err := l.hosts[2].Close(); err != nil {
		t.Fatal(err)
	}
	l.hosts[2] = l.newMachine("controller-2", "another machine")
	l.load("")
	// Apply does not decide that a member is dead for good.
	l.mustFail("controller-2", "run muster replace controller-2")
	l.mustReplace("controller-2")
	if now := l.status(); now.ClusterID != id || !now.Healthy {
		t.Errorf("cluster %s became %+v", id, now)
	}
	w.MustBeIn(l.client(2))
}

// Data that is of no use is moved aside, wherever a run before has ended.
func TestReplaceGoesOn(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	for _, end := range []point{
		{step: "prune members", count: 1},                 // the member is removed
		{step: "make room", count: 1},                     // its data is moved
		{step: "make room", count: 3},                     // its cluster ID is removed
		{step: "members", count: 1},                       // it is a learner
		{step: "members", count: 1, host: "controller-2"}, // it runs
	} {
		old := l.status().Members[2].ID
		// The member cannot run with what it has.
		l.console(l.hosts[2], "systemctl stop musterd && rm -rf /var/lib/muster && install -d -m 0700 -o muster -g muster /var/lib/muster && echo broken > /var/lib/muster/identity.json")
		ctx, cancel := context.WithCancel(l.context())
		opts := l.opts
		opts.Reporter = cutAt(t, end, cancel)
		_, err := provision.Replace(ctx, l.cluster, opts, "controller-2")
		cancel()
		if err == nil {
			t.Fatalf("the run that was to end with %v succeeded", end)
		}
		l.mustReplace("controller-2")
		if out := l.sh(2, fmt.Sprintf("cat /var/lib/muster.replaced-%s/identity.json", old)); out != "broken\n" {
			t.Errorf("after %v: the old data holds %v", end, out)
		}
	}
}

// What is planned is what is done, also here; and where no majority is left,
// nothing is.
func TestReplacePlansAndKeepsTheQuorum(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.console(l.hosts[2], "systemctl stop musterd && rm -rf /var/lib/muster")
	l.mustFail("controller-2", "its data is lost", "muster replace controller-2")
	planned := 0
	l.opts.Show = func(p *plan.Plan) { planned = p.Len() }
	l.events.reset()
	report, err := provision.Replace(l.context(), l.cluster, l.opts, "controller-2")
	if err != nil {
		l.fatal(err)
	}
	if report.Changes != planned {
		t.Errorf("%d changes were planned and %d made: %q", planned, report.Changes, l.events.texts(engine.Changed))
	}
	for _, h := range l.hosts[1:] {
		l.console(h, "systemctl stop musterd && rm -rf /var/lib/muster")
	}
	_, err = provision.Replace(l.context(), l.cluster, l.opts, "controller-2")
	if err == nil || !strings.Contains(err.Error(), "without a majority no member can be replaced") {
		t.Errorf("without a majority: %v", err)
	}
	if slices.ContainsFunc(l.events.texts(engine.Changed), func(s string) bool { return strings.Contains(s, "controller-1: ") }) {
		t.Errorf("changes: %q", l.events.texts(engine.Changed))
	}
}

// alarmCorrupt raises the alarm about a member whose data differs from that of the others.
func (l *lab) alarmCorrupt(host int) {
	l.t.Helper()
	id, err := strconv.ParseUint(l.status().Members[host].ID, 16, 64)
	if err != nil {
		l.t.Fatal(err)
	}
	alarm := &etcdserverpb.AlarmRequest{Action: etcdserverpb.AlarmRequest_ACTIVATE, MemberID: id, Alarm: etcdserverpb.AlarmType_CORRUPT}
	if _, err := etcdserverpb.NewMaintenanceClient(l.client(0).ActiveConnection()).Alarm(l.context(), alarm); err != nil {
		l.t.Fatal(err)
	}
}

// A member that answers with wrong data is replaced, too, and the cluster serves again.
func TestReplaceWrongData(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.put(0, "k1", "v")
	status := l.status()
	l.alarmCorrupt(2)
	if _, err := l.client(0).Put(l.context(), "k2", "v"); err == nil {
		t.Fatal("the cluster accepts writes in spite of the alarm")
	}
	l.mustReplace("controller-2")
	if now := l.status(); !now.Healthy || now.ClusterID != status.ClusterID || now.Members[2].ID == status.Members[2].ID {
		t.Errorf("status %+v", now)
	}
	for i := range l.hosts {
		if got := l.keys(i); got["k1"] != "v" {
			t.Errorf("controller-%d has %v", i, got)
		}
	}
}
