package clusters

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/simulated"
	"muster/provision/snapshot"
)

func TestInterruptionBeforeTheSwitchStartsTheMembers(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.load("server: {dataDir: /data}\n")
	l.mustApply()
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	l.put(0, "k1", "v")
	l.cutRestore(saved.Path, "stop", 1)
	l.mustHaveKeys("k1")
	isNamed := func() bool {
		return slices.ContainsFunc(l.status().Findings, func(f provision.Finding) bool { return f.Code == "unfinished" })
	}
	if !isNamed() {
		t.Error("status does not name the working files")
	}
	if l.mustApply(); isNamed() {
		t.Error("apply leaves the working files")
	}
}

func TestSwitchedRestoreLetsAMemberBeReplaced(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	last := l.put(0, "k1", "v")
	l.cutRestore(saved.Path, "verify", 1)
	l.put(0, "k2", "v")
	l.sh(0, "systemctl stop musterd && rm -rf /var/lib/muster")
	l.put(1, "k3", "v")
	_, err := provision.Restore(l.context(), l.cluster, l.opts,
		provision.RestoreOptions{File: saved.Path, BumpRevision: bumpRevision, AboveKnown: true, Confirm: agree})
	if !strings.Contains(hint.Of(err), "muster replace controller-0") {
		t.Fatalf("the same restore with a lost member: %v (%s)", err, hint.Of(err))
	}
	if _, err := provision.Replace(l.context(), l.cluster, l.opts, "controller-0"); err != nil {
		l.fatal(err)
	}

	// The last steps need no snapshot.
	if err := os.Remove(saved.Path); err != nil {
		t.Fatal(err)
	}
	for i := range l.hosts {
		l.sh(i, "rm /var/lib/muster.restore.db")
	}
	begun, err := provision.InterruptedRestore(l.context(), l.cluster, l.opts, "")
	if err != nil || begun == nil {
		t.Fatalf("the restore is not found: %v", err)
	}
	report, _ := l.restoreByDefault(begun.File)
	l.mustHaveKeys("k2", "k3")
	l.mustEndAt(report.Before, last)
	if warnings := strings.Join(l.events.texts(engine.Warning), "\n"); strings.Contains(warnings, "LOST") {
		t.Errorf("no write is lost, but the warnings are\n%s", warnings)
	}
	l.mustBeDone()
}

func TestRecoveryOffersNoStateOfAnEarlierRestore(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.mustApply()
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	l.cutRestore(saved.Path, "verify", 1)
	l.put(0, "k1", "v")
	l.sh(1, "systemctl stop musterd && rm -rf /var/lib/muster")
	l.sh(0, "systemctl stop musterd")
	if report := l.mustRecover(provision.RecoverOptions{}); report.Before != "" {
		t.Errorf("%s is offered as the state before the recovery, but lacks k1", report.Before)
	}
	l.mustHaveKeys("k1")
}

// cut interrupts an adoption after a change. If the run is killed, it cannot undo anything.
func (a *adoptionLab) cut(how provision.AdoptOptions, at point, killed bool) {
	a.t.Helper()
	ctx, cancel := context.WithCancel(a.context())
	defer cancel()
	opts := a.opts
	opts.Reporter = cutAt(a.t, at, func() {
		if cancel(); killed {
			a.hosts[0].Inject(simulated.Faults{FailCommands: map[string]string{"systemctl": "the run was killed"}})
		}
	})
	if _, err := provision.Adopt(ctx, a.cluster, opts, how); err == nil {
		a.t.Fatalf("the run that was to end with %v succeeded", at)
	}
	a.hosts[0].Inject(simulated.Faults{})
}

func TestInterruptedAdoptionKeepsWritesGoing(t *testing.T) {
	t.Parallel()
	a := newAdoption(t, oldetcd.Etcdadm, 1)
	mustPut := func(key string) {
		t.Helper()
		a.await(a.clients...)
		if _, err := a.clients[0].Put(a.context(), key, "v"); err != nil {
			t.Fatal(err)
		}
	}
	a.cut(provision.AdoptOptions{}, point{step: "seal", count: 1}, false)
	mustPut("k1")

	// A person disarms the alarm of the new member. The old data lacks the next write.
	a.cut(provision.AdoptOptions{}, point{step: "start", count: 1}, true)
	a.await(a.clients...)
	if _, err := a.clients[0].AlarmDisarm(a.context(), &clientv3.AlarmMember{}); err != nil {
		t.Fatal(err)
	}
	mustPut("k2")
	a.hosts[0].Inject(simulated.Faults{FreeSpace: 400 << 20}) // the data has moved already
	a.mustAdopt()
	a.hosts[0].Inject(simulated.Faults{})

	a.cut(provision.AdoptOptions{Undo: true}, point{step: "seal", count: 1}, false)
	mustPut("k3")
	a.mustHaveKeys("k1", "k2", "k3")
}

func TestNewMachineHasNoUnitBeforeItsData(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.loadHosts("", l.hosts[0])
	l.mustApply()
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	l.load("")
	l.cutRestore(saved.Path, "stop", 1)
	if l.hosts[1].UnitState("musterd")["UnitFileState"] == "enabled" {
		t.Error("a reboot would start an empty member")
	}
}
