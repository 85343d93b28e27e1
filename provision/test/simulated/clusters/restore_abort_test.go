package clusters

import (
	"context"
	"slices"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/inventory"
	"muster/provision/simulated"
	"muster/provision/snapshot"
)

func (l *lab) mustAbort() *provision.AbortReport {
	l.t.Helper()
	report, err := provision.AbortRestore(l.context(), l.cluster, l.opts)
	if err != nil {
		l.fatal(err)
	}
	return report
}

// installation identifies the programs and the unit of the first host.
func (l *lab) installation() string {
	return l.sh(0, "cat /usr/local/bin/musterd /usr/local/bin/musterctl /etc/systemd/system/musterd.service | sha256sum")
}

func TestChangeOfTheServerIsGivenUp(t *testing.T) {
	t.Parallel()
	for _, fromEtcd := range []bool{true, false} {
		l := newLab(t, 1)
		old, next := "server: {binary: "+buildEtcd(t)+"}\n", "server: {flags: {snapshot-count: 999}}\n"
		if !fromEtcd {
			old, next = next, old
		}
		l.load(old)
		cluster := l.mustApply().Status.ClusterID
		saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
		l.put(0, "k1", "v")
		before, running := l.installation(), l.processes()
		l.load(next)
		l.accepts(provision.Outage)
		if l.cutRestore(saved.Path, "build", 1); l.installation() != before || !slices.Equal(running, l.processes()) {
			t.Fatal("the old member was touched before the switch")
		}
		// The third change replaces the binary.
		l.cutRestore(saved.Path, "put aside", 3)
		if _, err := l.recover(provision.RecoverOptions{}); !strings.Contains(hint.Of(err), "muster restore --abort") {
			t.Fatalf("recover in the switch of a restore: %v (%s)", err, hint.Of(err))
		}
		if remedy := l.status().Findings[0].Remedy; !strings.Contains(remedy, "restore again") || !strings.Contains(remedy, "--abort") {
			t.Errorf("status names %q", remedy)
		}
		if report := l.mustAbort(); report.Status == nil || report.Status.ClusterID != cluster || l.installation() != before {
			t.Fatalf("the old cluster is not back: %+v", report)
		}
		l.load(old)
		l.mustHaveKeys("k1")
		l.mustHaveNoWorkingFiles()
		l.mustBeDone()
		if l.mustAbort().Aborted {
			t.Error("a second run has found a restore")
		}
	}
}

func TestAbortAfterTwoSnapshots(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	var files []string
	for _, key := range []string{"k1", "k2"} {
		files = append(files, l.mustBackup(snapshot.Place{Dir: l.dir, File: key + ".db"}).Path)
		l.put(0, key, "v")
	}
	// Both end when the new database is in place. The second finds the old data moved.
	l.cutRestore(files[0], "put aside", 3)
	l.cutRestore(files[1], "put aside", 2)
	l.mustAbort()
	l.mustHaveKeys("k1", "k2")

	l.cutRestore(files[0], "verify", 1)
	l.put(0, "k3", "v")
	if _, err := provision.AbortRestore(l.context(), l.cluster, l.opts); !strings.Contains(hint.Of(err), "muster apply") {
		t.Fatalf("after the point of no return: %v", err)
	}
	if findings := l.status().Findings; findings[0].Next != "muster apply" {
		t.Fatalf("status has %+v", findings)
	}
	l.mustApply()
	l.mustNote("to return to the replaced state", true)
	l.mustHaveKeys("k3")
	l.mustHaveNoWorkingFiles()
	l.mustBeDone()
}

func TestFailedUnpackingLeavesTheMembersRunning(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.load("server: {binary: " + buildEtcd(t) + "}\n")
	l.mustApply()
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	l.put(0, "k1", "v")
	running := l.processes()
	l.atStep("revision", func() { l.failWith(1, "musterctl", "restore") })
	if _, err := l.restore(saved.Path, agree); err == nil || !slices.Equal(running, l.processes()) {
		t.Fatalf("the members were stopped: %v", err)
	}
	l.put(1, "k2", "v")
	l.mustHaveNoWorkingFiles()
}

func TestFailedUnpackingOfAnUndoLeavesTheMembersRunning(t *testing.T) {
	t.Parallel()
	a := newAdoption(t, oldetcd.Etcdadm, 2)
	a.mustAdopt()
	running := a.processes()
	a.failWith(1, "musterctl", "restore")
	if _, err := a.adopt(provision.AdoptOptions{Undo: true}); err == nil || !slices.Equal(running, a.processes()) {
		t.Fatalf("the members were stopped: %v", err)
	}
	a.put(0, "k1", "v")
}

func TestHostReturnsWithTheRecordOfAnEarlierRestore(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.mustApply()
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	l.cutRestore(saved.Path, "put aside", 2) // the old data is moved
	l.loadHosts("", l.hosts[0])
	l.restoreByDefault(saved.Path)
	l.put(0, "k1", "v")
	l.load("")
	l.mustSuggest("muster replace controller-1")
	l.mustReplace("controller-1")
	l.mustHaveKeys("k1")
	l.mustHaveNoWorkingFiles()
	l.mustBeDone()
}

func TestSplitCluster(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.load("server: {binary: " + buildEtcd(t) + "}\n")
	l.mustApply()
	l.mustBackup(snapshot.Place{Dir: l.hosts[0].Path("/root"), File: "s.db"})
	peer := l.cluster.Hosts[0].PeerURL()
	l.sh(0, "set -e; systemctl stop musterd; mv -fT /var/lib/muster /root/old; "+
		"etcdutl snapshot restore /root/s.db --data-dir /var/lib/muster "+
		"--name controller-0 --initial-cluster controller-0="+peer+" --initial-advertise-peer-urls "+peer+
		"; chown -R muster:muster /var/lib/muster; systemctl start musterd")
	l.put(0, "k0", "only here")
	l.put(1, "k1", "v")
	status := l.mustSuggest("muster replace controller-0")
	if text := status.Verdict.Text; !strings.HasPrefix(text, "SPLIT") || !strings.Contains(text, "2 of 3") {
		t.Errorf("the verdict is %q", text)
	}
	if what := status.Findings[0].What; !strings.Contains(what, "lack 1 (k0)") {
		t.Errorf("the finding is %q", what)
	}
	l.mustReplace("controller-0")
	l.mustHaveKeys("k1")
}

func TestFailedRecoveryStartsTheMembersAgain(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	yaml, file := l.hooks(inventory.Moments()...)
	l.mustApply()
	l.put(0, "k1", "v")
	l.sh(1, "systemctl stop musterd && rm -rf /var/lib/muster")
	l.awaitNoLeader(0)
	l.load(yaml)
	var beforeStop []string
	l.atStep("stop", func() { beforeStop = ran(t, file) })
	l.atStep("save", func() {
		l.hosts[0].Inject(simulated.Faults{FailCommands: map[string]string{"mkdir": "no space left on device"}})
	})
	if _, err := l.recover(provision.RecoverOptions{}); err == nil {
		t.Fatal("the recovery has succeeded")
	}
	l.hosts[0].Inject(simulated.Faults{})
	if !slices.Contains(beforeStop, "before-restore restore test all -") {
		t.Errorf("the hooks before the stop: %q", beforeStop)
	}
	if after := ran(t, file); slices.ContainsFunc(after, func(line string) bool { return strings.HasSuffix(line, " ok") }) {
		t.Errorf("the hooks after a failure: %q", after)
	}
	if state := l.hosts[0].UnitState("musterd")["ActiveState"]; state == "inactive" {
		t.Error("the survivor stays stopped")
	}
	if findings := l.status().Findings; !slices.ContainsFunc(findings, func(f provision.Finding) bool { return f.Code == "unfinished" }) {
		t.Errorf("status has %+v", findings)
	}
	l.mustRecover(provision.RecoverOptions{})
	if hosts := slices.DeleteFunc(ran(t, file), func(line string) bool { return !strings.HasPrefix(line, "after-host") }); len(hosts) != 2 {
		t.Errorf("the hooks of the hosts: %q", hosts)
	}
	l.mustHaveNoWorkingFiles()
}

func TestInterruptedRemovalIsNotSentToReplace(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	remove := func(ctx context.Context, o provision.Options) error {
		_, err := provision.Remove(ctx, l.cluster, o, "controller-2", provision.ResetOptions{})
		return err
	}
	l.cut(point{step: "leave", count: 2}, remove) // the member is out of the list
	l.mustSuggest("muster remove controller-2")
	if err := remove(l.context(), l.opts); err != nil {
		l.fatal(err)
	}
	if f := l.status().Findings[0]; f.Needs != "inventory" {
		t.Errorf("after the removal status has %+v", f)
	}
	l.mustReplace("controller-2")
	l.mustBeDone()
}

func TestUndoOfAnInterruptedAdoptionInPlace(t *testing.T) {
	t.Parallel()
	a := newAdoption(t, oldetcd.Etcdadm, 3)
	a.load(a.inPlace())
	load := a.loaded()
	a.cut(provision.AdoptOptions{}, point{step: "take over", count: 7}, false) // the first host is done
	if _, err := a.adopt(provision.AdoptOptions{Undo: true}); err != nil {
		a.fatal(err)
	}
	load.Await(10)
	for i, h := range a.hosts {
		if exists(t, h.Path("/etc/muster/adopted.json")) || h.UnitState("etcd")["ActiveState"] != "active" {
			t.Errorf("host %d stays adopted: %q", i, a.events.texts(engine.Changed))
		}
	}
}
