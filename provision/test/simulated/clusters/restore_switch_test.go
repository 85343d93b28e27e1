package clusters

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"muster/provision"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/snapshot"
	"muster/provision/test/support/testenv"
)

// atStep calls do when a step of the whole cluster first begins.
func (l *lab) atStep(step string, do func()) {
	next, once := l.opts.Reporter, sync.OnceFunc(do)
	l.opts.Reporter = reporterFunc(func(e engine.Event) {
		if next.Report(e); e.Kind == engine.Started && e.Step == step {
			once()
		}
	})
}

// cutRestore interrupts a restore after so many changes of a step on the first host.
func (l *lab) cutRestore(file, step string, count int) {
	l.t.Helper()
	ctx, cancel := context.WithCancel(l.context())
	defer cancel()
	opts := l.opts
	opts.Reporter = cutAt(l.t, point{step, count, "controller-0"}, cancel)
	_, err := provision.Restore(ctx, l.cluster, opts,
		provision.RestoreOptions{File: file, BumpRevision: bumpRevision, AboveKnown: true, Confirm: agree})
	if ctx.Err() == nil {
		l.t.Fatalf("the restore has ended before change %d of %q: %v", count, step, err)
	}
}

func (l *lab) mustEndAt(file string, revision int64) {
	l.t.Helper()
	if c, err := snapshot.Check(l.context(), file); err != nil || c.Revision != revision {
		l.t.Errorf("%q has %+v, %v; want revision %d", file, c, err, revision)
	}
}

func (l *lab) mustHaveNoWorkingFiles() {
	l.t.Helper()
	for _, h := range l.hosts {
		all, _ := filepath.Glob(h.Path("/var/lib") + "/muster.*")
		isData := func(name string) bool {
			return strings.Contains(name, ".before-") || strings.Contains(name, ".replaced-")
		}
		if all = slices.DeleteFunc(all, isData); len(all) > 0 {
			l.t.Errorf("%q are left", all)
		}
	}
}

// One member stops before the last write, so the state must come from another one.
func TestWayBackHasTheLastWrite(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	var last int64
	l.atStep("stop", func() {
		l.sh(0, "systemctl stop musterd")
		last = l.put(1, "k1", "last")
	})
	report, _ := l.restoreByDefault(saved.Path)
	l.mustEndAt(report.Before, last)
	l.mustHaveNoWorkingFiles()
}

func TestRestoreResumesAfterEachChange(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.put(0, "k1", "v")
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	last := l.put(0, "k2", "v")
	// "put aside" removes the cluster ID, if it is still there, and then moves the old data and the new database.
	for _, step := range []string{"snapshot", "build", "stop", "put aside", "put aside"} {
		l.cutRestore(saved.Path, step, 1)
	}
	l.cutRestore(saved.Path, "put aside", 2)
	l.cutRestore(saved.Path, "start", 1)
	report, _ := l.restoreByDefault(saved.Path)
	l.mustHaveKeys("k1")
	l.mustEndAt(report.Before, last)

	// The operator changes to another snapshot in the middle.
	last = l.put(0, "k3", "v")
	l.cutRestore(saved.Path, "put aside", 2) // the old data is moved
	report, _ = l.restoreByDefault(report.Before)
	l.mustHaveKeys("k1", "k2")
	l.mustEndAt(report.Before, last)
	l.mustHaveNoWorkingFiles()
}

// With server.binary a restore takes the way of release 0.6.0, and leaves the same records.
func TestRestoreResumesOneWithoutABuild(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.load("server: {binary: " + filepath.Join(testenv.Launchers(t), "musterd") + "}\n")
	l.mustApply()
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	l.cutRestore(saved.Path, "verify", 1)
	l.put(0, "k1", "v")
	l.load("")
	l.restoreByDefault(saved.Path)
	l.mustHaveKeys("k1")
}

func TestRestoreFromAHost(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	before := l.mustApply().Status.ClusterID
	for i := range 5 { // enough for a copy between the hosts
		l.put(0, "k1", fmt.Sprint(i, strings.Repeat("x", 1<<20)))
	}
	content, err := os.ReadFile(l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"}).Path)
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{"whole.db": string(content), "damaged.db": strings.Replace(string(content), "4xxx", "4xyx", 1)} {
		if err := os.WriteFile(l.hosts[1].Path("/var/lib/"+name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := l.restore("controller-1:/var/lib/damaged.db", agree); err == nil || !strings.Contains(err.Error(), "checksum") {
		t.Errorf("a damaged snapshot: %v", err)
	}
	if status := l.status(); !status.Healthy || status.ClusterID != before {
		t.Fatalf("the cluster was disturbed: %+v", status)
	}
	l.mustHaveNoWorkingFiles()
	l.put(0, "k2", "v")
	l.sh(1, "cat /var/lib/damaged.db >/var/lib/muster.restore.db") // as an earlier run may have left it
	l.mustRestore("controller-1:/var/lib/whole.db", agree)
	l.mustHaveKeys("k1")
	if copies, _ := filepath.Glob(l.dir + "/*-backups/scheduled"); len(copies) > 0 || !exists(t, l.hosts[1].Path("/var/lib/whole.db")) {
		t.Errorf("the snapshot has left its host: %q", copies)
	}
}

func TestAdoptMovesOnlyTheChangesInItsPause(t *testing.T) {
	t.Parallel()
	for _, compacts := range []bool{false, true} {
		a := newAdoption(t, oldetcd.Etcdadm, 1)
		a.fill()
		a.atStep("seal", func() {
			_, err1 := a.clients[0].Delete(a.context(), "/registry/pods/1")
			put, err2 := a.clients[0].Put(a.context(), "k1", "v")
			if err2 == nil && compacts {
				_, err2 = a.clients[0].Compact(a.context(), put.Header.Revision)
			}
			if err := errors.Join(err1, err2); err != nil {
				t.Error(err)
			}
		})
		a.mustAdopt()
		a.mustHaveKeys("k1")
		a.mustHaveNoWorkingFiles()
		if again := strings.Contains(fmt.Sprint(a.events.texts(engine.Changed)), "built the new database"); again != compacts {
			t.Errorf("compacted: %t, but loaded twice: %t", compacts, again)
		}
	}
}

func TestReplaceKeepsALargeSnapshotOnAHost(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	for range 18 {
		l.put(0, "k1", strings.Repeat("x", 1<<20))
	}
	l.sh(2, "systemctl stop musterd && rm -rf /var/lib/muster/*")
	l.mustReplace("controller-2")
	var kept []string
	for _, h := range l.hosts {
		files, _ := filepath.Glob(h.Path("/var/lib/muster.before-repair") + "/*.db")
		kept = append(kept, files...)
	}
	if here, err := l.automaticOnWorkstation(); len(kept) != 1 || len(here) > 0 || err != nil {
		t.Errorf("the hosts have %q, and the workstation %v (%v)", kept, here, err)
	}
}
