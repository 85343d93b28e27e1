package clusters

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/provision"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/operation/recovery"
	"muster/provision/internal/workstation"
	"muster/provision/simulated"
	"muster/provision/snapshot"
)

func (l *lab) mustJudge(writes, text string, health ...string) *provision.Status {
	l.t.Helper()
	s := l.status()
	var got []string
	for _, m := range s.Members {
		got = append(got, m.Health)
	}
	if s.Verdict.Writes != writes || !strings.Contains(s.Verdict.Text, text) || !slices.Equal(got, health) {
		l.t.Fatalf("verdict %+v, health %q; want %s, %q, %q\n%+v", s.Verdict, got, writes, text, health, s.Findings)
	}
	return s
}

func (l *lab) injectAll(f simulated.Faults) {
	for _, h := range l.hosts {
		h.Inject(f)
	}
}

func (l *lab) mustLeaveOut(err error, want ...string) {
	l.t.Helper()
	var partial *converge.IncompleteError
	if !errors.As(err, &partial) {
		l.t.Fatalf("the operation is not incomplete: %v", err)
	}
	var got []string
	for _, e := range partial.LeftOut {
		got = append(got, e.Host)
	}
	if !slices.Equal(got, want) {
		l.t.Fatalf("left out %q, want %q: %v", got, want, err)
	}
}

const otherFlag = "server: {flags: {max-txn-ops: 200}}\n"

func TestWhatCannotBeReadIsNotDead(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.mustJudge("yes", "test is healthy: 3 of 3 members are up; tolerates 1 failure", "ok", "ok", "ok")
	before := l.processes()

	l.injectAll(simulated.Faults{ChangedHostKey: true})
	for _, f := range l.mustJudge("yes", "the hosts were not examined", "ok", "ok", "ok").Findings {
		if f.Code != "host-unreachable" && !f.Warning {
			t.Errorf("without SSH: %+v", f)
		}
	}

	var ports []int
	for _, h := range l.hosts {
		ports = append(ports, h.Ports().Client, h.Ports().Metrics)
	}
	l.injectAll(simulated.Faults{Unreachable: ports})
	if s := l.mustJudge("yes", "some checks were not possible", "ok", "ok", "ok"); s.Healthy {
		t.Error("the keys were not compared, and the cluster counts as healthy")
	}
	l.load(otherFlag)
	l.mustFail("could stop the cluster")
	if changed := l.events.texts(engine.Changed); len(changed) > 0 {
		t.Errorf("apply has changed members that it cannot ask: %q", changed)
	}
	l.load("")
	l.opts.ReadyTimeout = 5 * time.Second
	if _, err := provision.RenewCertificates(l.context(), l.cluster, l.opts, provision.Renewal{All: true}); err == nil ||
		!strings.Contains(err.Error(), "could stop the cluster") {
		t.Errorf("certs renew: %v", err)
	}
	if after := l.processes(); !slices.Equal(before, after) {
		t.Errorf("members were restarted: %q, then %q", before, after)
	}
}

func TestWorkGoesOnWhileAHostIsAway(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.systemctl("stop", 0, 2)
	l.hosts[0].Inject(simulated.Faults{ChangedHostKey: true})
	_, err := l.apply()
	l.mustLeaveOut(err, "controller-0")
	l.put(1, "k", "v")
	if v := l.status().Verdict; !strings.Contains(v.Text, "2 of 3 members are up; tolerates no failure") {
		t.Errorf("verdict: %+v", v)
	}
	if all := l.status().Operations; len(all) == 0 || all[0].Result != "incomplete" {
		t.Errorf("the record of an apply that has left out a host: %+v", all)
	}
	_, err = provision.RenewCertificates(l.context(), l.cluster, l.opts, provision.Renewal{All: true})
	l.mustLeaveOut(err, "controller-0")

	l.load(otherFlag)
	_, err = l.apply()
	l.mustLeaveOut(err, "controller-0", "controller-1", "controller-2")
	if changed := l.events.texts(engine.Changed); len(changed) > 0 {
		t.Errorf("apply has changed members that the quorum needs: %q", changed)
	}

	l.hosts[0].Inject(simulated.Faults{})
	l.hosts[1].Inject(simulated.Faults{ClockOffset: time.Hour})
	_, err = l.apply()
	l.mustLeaveOut(err, "controller-1")
	l.hosts[1].Inject(simulated.Faults{})
	l.mustApply()
	if restarted := restarts(l.events.texts(engine.Changed)); len(restarted) != 1 {
		t.Errorf("only one host had to catch up: %q", restarted)
	}
	l.mustChangeNothing()

	l.lose(2)
	l.load("")
	l.events.reset()
	if _, err := provision.Replace(l.context(), l.cluster, l.opts, "controller-2"); err != nil {
		l.fatal(err)
	}
	changed := l.events.texts(engine.Changed)
	voting := slices.IndexFunc(changed, func(text string) bool { return strings.Contains(text, "promoted") })
	if voting < 0 || len(restarts(changed[voting:])) != 2 {
		t.Errorf("the two other members must be restarted when the third one votes: %q", changed)
	}
}

func TestAnOldInventoryRemovesNoSilentMember(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.loadHosts("", l.hosts[:2]...)
	l.mustApply()
	l.asColleague(func() { l.load(""); l.mustApply() })
	if err := os.RemoveAll(filepath.Join(l.cluster.PKI.Dir, "hosts", "controller-2")); err != nil {
		t.Fatal(err)
	}
	l.loadHosts("", l.hosts[:2]...)
	l.injectAll(simulated.Faults{Unreachable: []int{l.hosts[2].Ports().Client}})
	l.mustFail("git pull")
	l.systemctl("stop", 2)
	l.mustFail("git pull", "member remove")
}

func TestAFailedRecoveryAllowsWritesAgain(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.emptyDataDirs(0)
	_, err := provision.Recover(l.context(), l.cluster, l.opts,
		provision.RecoverOptions{From: "controller-0", Confirm: func(recovery.Choice) (bool, error) {
			l.injectAll(simulated.Faults{FailCommands: map[string]string{"systemctl": "Connection timed out"}})
			return true, nil
		}})
	if err == nil || !slices.Contains(l.events.texts(engine.Changed), ": blocked writes on all members") {
		t.Fatalf("recover has not failed after it blocked writes: %v", err)
	}
	l.put(0, "k", "v")
}

func TestAScheduledSnapshotBringsTheKeysBack(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.load("backup: {schedule: daily}\n")
	l.mustApply()
	l.mustBackup(snapshot.Place{Dir: provision.BackupDir(l.cluster)})
	l.put(0, "k-late", "v")
	l.sh(0, "systemctl start musterd-backup.service")
	l.systemctl("stop", 0)
	l.emptyDataDirs(0)
	all, err := l.listSnapshots()
	listed := all.Scheduled
	if err != nil || len(listed) != 1 {
		t.Fatalf("listed %+v, %v", listed, err)
	}
	l.mustSuggest("muster restore " + listed[0].Path)
	host, file, _ := strings.Cut(listed[0].Path, ":")
	fetched, err := provision.FetchSnapshot(l.context(), l.cluster, l.opts, host, file)
	if err != nil {
		t.Fatal(err)
	}
	l.restoreByDefault(fetched)
	l.mustHaveKeys("k-late")

	if err := os.Truncate(workstation.LedgerPath(l.cluster), 10); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the first run must not replace the ledger
		l.mustJudge("yes", "some checks were not possible", "ok")
	}
}
