package clusters

import (
	"context"
	"slices"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/simulated"
	"muster/provision/snapshot"
)

// withEachServer runs a test with the lines of the inventory for musterd, and with those for etcd.
func withEachServer(t *testing.T, test func(t *testing.T, server string)) {
	t.Parallel()
	t.Run("musterd", func(t *testing.T) { t.Parallel(); test(t, "") })
	t.Run("etcd", func(t *testing.T) { t.Parallel(); test(t, "server: {binary: "+buildEtcd(t)+"}\n") })
}

// cutInTurn ends a restore that takes one host at a time, at a change on the first one.
func (l *lab) cutInTurn(file, step string, count int) {
	l.t.Helper()
	usual := l.opts.Concurrency
	l.opts.Concurrency = 1
	l.cutRestore(file, step, count)
	l.opts.Concurrency = usual
}

func TestWrongSnapshotIsNoWayBack(t *testing.T) {
	withEachServer(t, func(t *testing.T, server string) {
		l := newLab(t, 2)
		l.load(server)
		l.mustApply()
		wrong := l.mustBackup(snapshot.Place{Dir: l.dir, File: "wrong.db"})
		l.put(0, "k1", "v")
		right := l.mustBackup(snapshot.Place{Dir: l.dir, File: "right.db"})
		last := l.put(0, "k2", "v")
		l.cutInTurn(wrong.Path, "start", 1) // one of two members has no quorum
		report, asked := l.restoreByDefault(right.Path)
		if asked.Newer != nil || len(asked.Further) > 0 || asked.Current != nil {
			t.Errorf("the wrong snapshot counts as a loss: %+v", asked)
		}
		l.mustHaveKeys("k1")
		l.mustEndAt(report.Before, last)
		if warnings := l.events.texts(engine.Warning); len(warnings) > 0 {
			t.Errorf("warnings: %q", warnings)
		}
		l.mustHaveNoWorkingFiles()
	})
}

func TestWayBackHasTheWritesBetweenTwoRuns(t *testing.T) {
	withEachServer(t, func(t *testing.T, server string) {
		l := newLab(t, 3)
		l.load(server)
		l.mustApply()
		saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
		l.cutInTurn(saved.Path, "put aside", 2)
		l.systemctl("start --no-block", 1, 2)
		last := l.put(1, "k1", "v")
		l.mustSuggest("muster restore --abort")
		report, _ := l.restoreByDefault(saved.Path)
		l.mustEndAt(report.Before, last)
	})
}

func TestWayBackOfAnEtcdInAPod(t *testing.T) {
	t.Parallel()
	l := newStackedLab(t, 1)
	l.load(stacked + "server: {binary: " + buildEtcd(t) + "}\n")
	l.mustApply()
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	var last int64
	l.atStep("stop", func() { last = l.put(0, "k1", "v") })
	l.mustEndAt(l.mustRestore(saved.Path, agree).Before, last)
	if left := l.glob(0, "/usr/local/bin/.muster-*"); len(left) > 0 {
		t.Errorf("%q are left", left)
	}
}

func TestHostMissesAnAbort(t *testing.T) {
	withEachServer(t, func(t *testing.T, server string) {
		l := newLab(t, 3)
		l.load(server)
		l.mustApply()
		saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
		l.put(0, "k1", "v")
		l.forget() // a ledger that has not seen the old cluster must not take it for replaced
		l.cutInTurn(saved.Path, "start", 1)
		findings := l.status().Findings
		if !slices.ContainsFunc(findings, func(f provision.Finding) bool { return strings.Contains(f.Remedy, "--abort") }) {
			t.Errorf("one of three members has started, and status has %+v", findings)
		}
		l.systemctl("stop", 0)
		l.hosts[0].Inject(simulated.Faults{RefuseConnections: true})
		if f := l.status().Findings[0]; f.Next != "muster restore --abort" || f.Needs != "" {
			t.Fatalf("status begins with %+v", f)
		}
		l.mustAbort()
		l.put(1, "k2", "v")
		l.hosts[0].Inject(simulated.Faults{})
		l.hosts[0].Reboot()
		l.mustSuggest("muster replace controller-0")
		l.mustReplace("controller-0")
		l.mustHaveKeys("k1", "k2")
		l.mustHaveNoWorkingFiles()
		l.mustBeDone()
	})
}

func TestAbortBeforeTheFirstRecord(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	l.put(0, "k1", "v")
	l.cutRestore(saved.Path, "build", 1)
	if l.mustAbort().Aborted {
		t.Error("the member runs, so there is nothing to give up")
	}
	l.systemctl("stop", 0) // as after a kill in the step stop
	if report := l.mustAbort(); !report.Aborted || report.Status == nil {
		t.Fatalf("the old cluster is not back: %+v", report)
	}
	l.mustHaveKeys("k1")
	l.mustHaveNoWorkingFiles()
	l.mustBeDone()
}

// The members that a killed restore has started can get their quorum while the abort reads the hosts.
func TestAbortLosesTheRaceWithTheNewMembers(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.mustApply()
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	l.cutInTurn(saved.Path, "start", 1)
	l.atStep("stop", func() {
		l.sh(1, "rm -f "+guardLink+" && systemctl start musterd")
		l.put(0, "k1", "v")
	})
	if _, err := provision.AbortRestore(l.context(), l.cluster, l.opts); err == nil {
		t.Fatal("the abort has dropped a write of the new cluster")
	}
	l.mustHaveKeys("k1")
}

func TestInterruptedWaitIsNoTimeout(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.mustApply()
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	ctx, cancel := context.WithCancel(l.context())
	defer cancel()
	l.atStep("ready", cancel)
	_, err := provision.Restore(ctx, l.cluster, l.opts, provision.RestoreOptions{File: saved.Path, Confirm: agree})
	if err == nil || strings.Contains(err.Error(), "--timeout") {
		t.Errorf("the restore ends with %v", err)
	}
}
