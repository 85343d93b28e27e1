package provision

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/internal/backupdir"
	"muster/provision/recovery"
	"muster/provision/snapshot"
)

func (l *lab) emptyDataDirs(hosts ...int) {
	l.t.Helper()
	for _, i := range hosts {
		l.sh(i, "rm -rf "+l.cluster.Hosts[i].Server.DataDir+"/*")
	}
}

func TestRecoverOfRunningMembersKeepsEveryWrite(t *testing.T) {
	t.Parallel()
	for name, emptied := range map[string][]int{"from memory": {0, 1, 2}, "from disk": {0, 1}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 3)
			l.mustApply()
			l.emptyDataDirs(emptied...)
			others, late := l.client(0), ""
			l.opts.Reporter = reporterFunc(func(e engine.Event) {
				if !strings.HasPrefix(e.Text, "saved ") || !strings.Contains(e.Text, "/running-") {
					return
				}
				if !strings.HasSuffix(e.Text, "from controller-2") {
					t.Errorf("not from the chosen host: %s", e.Text)
				}
				if _, err := others.Put(l.context(), "k-late", "v"); err == nil {
					late = "v"
				}
			})
			load := l.startCounter(0, 1)
			l.await("a write", func() bool { return load.acknowledged.Load() > 0 })
			l.mustRecover(RecoverOptions{From: "controller-2", AboveKnown: true})
			if l.keys(0)["k-late"] != late {
				t.Error("a write that was acknowledged after the snapshot is lost")
			}
			load.mustHaveAll(0)
			if s := l.status(); !s.Healthy {
				t.Errorf("%+v", s.Findings)
			}
		})
	}
}

func TestRunningMembersAcceptWritesAfterAFailedSnapshot(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	l.emptyDataDirs(0, 1)
	dir := backupdir.BesidePKI(l.cluster)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "recover"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := l.recover(RecoverOptions{From: "controller-0"}); !strings.Contains(hint.Of(err), "muster recover --from controller-2") {
		t.Errorf("%v; %s", err, hint.Of(err))
	}
	l.put(0, "k1", "v")
}

func TestInterruptedRecoverOfARunningMember(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.put(0, "k1", "v")
	l.mustBackup(snapshot.Place{Dir: backupdir.BesidePKI(l.cluster)})
	l.emptyDataDirs(0)
	next := ""
	for _, step := range []struct{ after, next string }{
		{"blocked ", "muster recover --from controller-0"},
		{"saved ", "muster recover --from controller-0"},
		{"stopped ", "/running-"},
	} {
		ctx, cancel := context.WithCancel(l.context())
		o := l.opts
		o.Reporter = reporterFunc(func(e engine.Event) {
			if strings.HasPrefix(e.Text, step.after) {
				cancel()
			}
		})
		_, err := Recover(ctx, l.cluster, o, RecoverOptions{From: "controller-0", Confirm: func(recovery.Find) (bool, error) {
			l.put(0, "k2", step.after)
			return true, nil
		}})
		cancel()
		s := l.status()
		if err == nil || len(s.Findings) == 0 || !strings.Contains(s.Findings[0].Next, step.next) {
			t.Fatalf("after %q: %v; %+v", step.after, err, s.Findings)
		}
		next = s.Findings[0].Next
	}
	l.restoreByDefault(strings.TrimPrefix(next, "muster restore "))
	l.put(0, "k3", "v")
	if keys := l.keys(0); keys["k2"] != "stopped " {
		t.Errorf("%s restores %v", next, keys)
	}
}
