package clusters

import (
	"os"
	"strings"
	"testing"

	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/internal/workstation"
	"muster/provision/snapshot"
)

// asColleague runs operations of which the ledger and the member list of this workstation learn nothing.
func (l *lab) asColleague(operations func()) {
	l.t.Helper()
	own := map[string][]byte{}
	for _, file := range []string{workstation.LedgerPath(l.cluster), workstation.MemberListPath(l.cluster)} {
		text, err := os.ReadFile(file)
		l.must(err)
		own[file] = text
	}
	operations()
	for file, text := range own {
		l.must(os.WriteFile(file, text, 0o600))
	}
}

func (l *lab) saveSnapshot() string {
	l.t.Helper()
	return l.mustBackup(snapshot.Place{Dir: l.t.TempDir()}).Path
}

func TestMachineIsSetBackToBeforeARestore(t *testing.T) {
	t.Parallel()
	restore := func(l *lab) { l.mustRestore(l.saveSnapshot(), agree) }
	start := func(l *lab) { l.systemctl("start", 0); l.put(0, "k", "v") }
	backup := func(l *lab) {
		start(l)
		l.saveSnapshot()
		if warnings := l.events.texts(engine.Warning); len(warnings) != 1 || !strings.Contains(warnings[0], "rolled back") {
			l.t.Errorf("warnings: %q", warnings)
		}
	}
	for name, c := range map[string]struct{ before, after func(*lab) }{
		"status after the restores of a colleague": {func(l *lab) { l.asColleague(func() { restore(l); restore(l) }); l.status() }, start},
		"backup after the restore of a colleague":  {func(l *lab) { l.asColleague(func() { restore(l) }); l.saveSnapshot() }, start},
		"backup of the replaced cluster":           {restore, backup},
		"apply starts the replaced cluster":        {restore, func(l *lab) { l.mustFail("the members were rolled back") }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 1)
			l.mustApply()
			l.systemctl("stop", 0)
			setBack := l.copyData(0)
			record := l.hosts[0].Path("/etc/muster/cluster.json")
			before, err := os.ReadFile(record)
			if err != nil {
				t.Fatal(err)
			}
			start(l)
			c.before(l)
			l.systemctl("stop", 0)
			setBack()
			if err := os.WriteFile(record, before, 0o600); err != nil {
				t.Fatal(err)
			}
			c.after(l)
			for range 2 {
				if s := l.status(); s.Healthy || s.Findings[0].Code != "set-back" {
					t.Fatalf("healthy: %v, findings: %+v", s.Healthy, s.Findings)
				}
			}
			l.mustRecover(provision.RecoverOptions{From: "controller-0", AboveKnown: true, BumpRevision: 1000})
			if s := l.status(); !s.Healthy {
				t.Errorf("after the recovery: %+v", s.Findings)
			}
		})
	}
}

// The new cluster has the ID of the one that the restore has replaced.
func TestColleagueCreatesARestoredClusterAgain(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.mustRestore(l.saveSnapshot(), agree)
	l.asColleague(func() {
		l.mustReset(provision.ResetOptions{Data: true})
		l.mustApply()
	})
	for range 2 {
		if s := l.status(); !s.Healthy {
			t.Fatalf("%+v", s.Findings)
		}
	}
	l.mustApply()
}
