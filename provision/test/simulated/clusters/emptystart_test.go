package clusters

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/provision"
	"muster/provision/plan"
	"muster/provision/snapshot"
)

const (
	guardLink = "/etc/muster/member-data"
	// The lines with which systemd and the kubelet refuse to start a member.
	unitRefusal = "error: this member has run before and does not start without its data"
	podRefusal  = `failed to mkdir "` + guardLink + `"`
)

// awaitRefusal waits until the journal of a unit has a refusal that it did not have before an action.
func (l *lab) awaitRefusal(host int, unit, refusal string, action func()) {
	l.t.Helper()
	count := func() int {
		lines, err := l.hosts[host].Journal(unit, 100000)
		if err != nil {
			l.t.Fatal(err)
		}
		return strings.Count(strings.Join(lines, "\n"), refusal)
	}
	before := count()
	action()
	l.await("the start is refused", func() bool { return count() > before })
}

func (l *lab) await(what string, done func() bool) {
	l.t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); <-time.After(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			l.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func (l *lab) mustHaveNoData(host int, dir string) {
	l.t.Helper()
	if entries, _ := os.ReadDir(l.hosts[host].Path(dir)); len(entries) > 0 {
		l.t.Fatalf("the member has created %v", entries)
	}
}

func TestOnlyMemberWaitsForItsDisk(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mount(0, "/var/lib/muster")
	l.mustApply()
	l.put(0, "k1", "v")
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	l.sh(0, "systemctl stop musterd")
	l.unmount(0, "/var/lib/muster")
	l.awaitRefusal(0, "musterd", unitRefusal, l.hosts[0].Reboot)
	l.mustFail("controller-0", "is not mounted at /var/lib/muster")
	if _, err := l.restore(saved.Path, agree); err == nil || !strings.Contains(err.Error(), "is not mounted") {
		t.Errorf("restore without the disk: %v", err)
	}
	l.mustHaveNoData(0, "/var/lib/muster")

	l.mount(0, "/var/lib/muster")
	if got := l.keys(0); got["k1"] != "v" {
		t.Errorf("with its disk the member has %v", got)
	}
}

func TestEmptiedMemberOfAnOlderReleaseDoesNotStart(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.put(0, "k1", "v")
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	l.sh(0, "rm "+guardLink)
	var shown []plan.Change
	l.opts.Show = func(p *plan.Plan) { shown = p.Changes }
	if report := l.mustApply(); report.Changes != 1 || len(shown) != 1 || shown[0].Name != guardLink {
		t.Errorf("%d changes for the plan %v", report.Changes, shown)
	}
	l.awaitRefusal(0, "musterd", unitRefusal, func() {
		l.sh(0, "systemctl stop musterd && rm -rf /var/lib/muster/* && systemctl start --no-block musterd")
	})
	l.mustFail("controller-0", "its data is lost")
	l.mustHaveNoData(0, "/var/lib/muster")

	// A restore lifts the guard only when it starts the member itself.
	ctx, cancel := context.WithCancel(l.context())
	defer cancel()
	opts := l.opts
	opts.Reporter = cutAt(t, point{step: "put aside", count: 1}, cancel) // the cluster ID is removed
	if _, err := provision.Restore(ctx, l.cluster, opts,
		provision.RestoreOptions{File: saved.Path, BumpRevision: bumpRevision, Confirm: agree}); err == nil {
		t.Fatal("the restore was not interrupted")
	}
	l.awaitRefusal(0, "musterd", unitRefusal, l.hosts[0].Reboot)
	l.mustRestore(saved.Path, agree)
	if got := l.keys(0); got["k1"] != "v" {
		t.Errorf("the restored member has %v", got)
	}
	if target := l.sh(0, "readlink "+guardLink); target != "/var/lib/muster/member.json\n" {
		t.Errorf("after the restore the guard leads to %q", target)
	}
}

// The pod was created before the member was verified, and only its container is created again.
func TestEmptiedPodDoesNotStart(t *testing.T) {
	t.Parallel()
	l := newStackedLab(t, 1)
	l.mustApply()
	l.put(0, "k1", "v")
	l.awaitRefusal(0, "kubelet", podRefusal, func() {
		l.sh(0, "mv /var/lib/etcd /var/lib/away && ps -C etcd -o pid=,args= | while read -r pid _; do kill -9 $pid; done")
	})
	l.mustHaveNoData(0, "/var/lib/etcd")
	l.sh(0, "systemctl stop kubelet; mkdir -p /var/lib/etcd; for entry in /var/lib/away/*; do case $entry in *.json) ;; *) mv $entry /var/lib/etcd ;; esac; done; mv /var/lib/away/member.json /var/lib/etcd; systemctl start kubelet")
	if got := l.keys(0); got["k1"] != "v" {
		t.Errorf("with its data the member has %v", got)
	}
}

// Two emptied members are a majority, and would create an empty cluster with the old IDs.
func TestEmptiedMajorityCreatesNoCluster(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.put(0, "k1", "v")
	for i := range l.hosts {
		l.sh(i, "systemctl stop musterd")
	}
	for i := range 2 {
		l.awaitRefusal(i, "musterd", unitRefusal, func() { l.sh(i, "mv /var/lib/muster /var/lib/away && systemctl start --no-block musterd") })
		l.mustHaveNoData(i, "/var/lib/muster")
	}
	l.sh(2, "systemctl start --no-block musterd")
	l.sh(1, "systemctl stop musterd && rm -rf /var/lib/muster && mv /var/lib/away /var/lib/muster && systemctl start musterd")

	// The unit still says that the member creates the cluster when this run ends.
	ctx, cancel := context.WithCancel(l.context())
	defer cancel()
	opts := l.opts
	opts.Reporter = cutAt(t, point{step: "make room", count: 1}, cancel) // the cluster ID is removed
	if _, err := provision.Replace(ctx, l.cluster, opts, "controller-0"); err == nil {
		t.Fatal("the replacement was not interrupted")
	}
	l.awaitRefusal(0, "musterd", unitRefusal, l.hosts[0].Reboot)
	l.mustReplace("controller-0")
	if got := l.keys(0); got["k1"] != "v" {
		t.Errorf("the new member has %v", got)
	}
	if unit := l.sh(0, "cat /etc/systemd/system/musterd.service"); !slices.Contains(strings.Fields(unit), "existing") {
		t.Errorf("the new member was not told to join:\n%s", unit)
	}
}

func TestEmptiedEtcdDoesNotStart(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mount(0, "/var/lib/muster")
	l.load("server: {binary: " + buildEtcd(t) + "}\n")
	l.mustApply()
	l.put(0, "k1", "v")
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	// Without its log etcd creates a cluster, whatever else the directory has.
	l.awaitRefusal(0, "musterd", unitRefusal, func() {
		l.sh(0, "systemctl stop musterd && rm -rf /var/lib/muster/member/wal && systemctl start --no-block musterd")
	})
	l.accepts(provision.LostWrites) // that data cannot be saved
	l.mustRestore(saved.Path, agree)
	if got := l.keys(0); got["k1"] != "v" {
		t.Errorf("the restored member has %v", got)
	}
	if beside := l.glob(0, "/var/lib/muster.*"); len(beside) > 0 {
		t.Errorf("the root disk has %v", beside)
	}
}
