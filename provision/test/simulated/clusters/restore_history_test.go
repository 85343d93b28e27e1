package clusters

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"

	"muster/provision"
	"muster/provision/archive"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/operation/recovery"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/workstation"
	"muster/provision/snapshot"
)

// restoreByDefault restores as the command does without --bump-revision.
func (l *lab) restoreByDefault(file string) (*provision.RestoreReport, restore.Loss) {
	l.t.Helper()
	var asked restore.Loss
	l.events.reset()
	report, err := provision.Restore(l.context(), l.cluster, l.opts, provision.RestoreOptions{
		File: file, BumpRevision: bumpRevision, AboveKnown: true,
		Confirm: func(loss restore.Loss) (bool, error) { asked = loss; return true, nil },
	})
	if err != nil {
		l.fatal(err)
	}
	return report, asked
}

func (l *lab) mustHaveKeys(want ...string) {
	l.t.Helper()
	if got := slices.Sorted(maps.Keys(l.keys(0))); !slices.Equal(got, want) {
		l.t.Errorf("the cluster has the keys %q, want %q", got, want)
	}
}

func (l *lab) mustHaveWarned(text string) {
	l.t.Helper()
	if all := l.events.texts(engine.Warning); !strings.Contains(strings.Join(all, "\n"), text) {
		l.t.Errorf("no warning has %q: %q", text, all)
	}
}

func (l *lab) forget() {
	l.t.Helper()
	l.freshClone()
	l.must(os.RemoveAll(workstation.MemberListPath(l.cluster)))
}

// awaitArchived waits until the continuous backup has a revision of the present cluster.
func (l *lab) awaitArchived(revision int64, spans int) []archive.Span {
	l.t.Helper()
	for ctx := l.context(); ; <-time.After(200 * time.Millisecond) {
		all, err := provision.ListArchive(ctx, l.cluster, l.opts, provision.ArchivePlace(l.cluster))
		if err != nil {
			l.t.Fatalf("%v; the backup had %+v", err, all)
		}
		if len(all) == spans && all[spans-1].Revision >= revision {
			return all
		}
	}
}

// Whoever is left to know the highest revision: a member, its data, its host or the workstation.
func TestRestoresNeverReuseRevisions(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	ids := []string{l.mustApply().Status.ClusterID}
	l.put(0, "k1", "v")
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	restoreAbove := func(seen int64) (*provision.RestoreReport, restore.Loss) {
		t.Helper()
		report, asked := l.restoreByDefault(saved.Path)
		if report.Revision <= seen {
			t.Errorf("clients have seen revision %d, and the cluster begins at %d", seen, report.Revision)
		}
		l.mustHaveKeys("k1")
		ids = append(ids, report.Status.ClusterID)
		return report, asked
	}
	restoreAbove(0)

	l.forget()
	report, asked := restoreAbove(l.put(0, "k2", "v"))
	if asked.Newer != nil {
		t.Errorf("a recovery is suggested for a cluster that serves: %+v", asked.Newer)
	}
	back, _ := l.restoreByDefault(report.Before)
	ids = append(ids, back.Status.ClusterID)
	l.mustHaveKeys("k1", "k2")

	seen := l.put(0, "k3", "v")
	l.sh(0, "systemctl stop musterd")
	l.forget()
	l.accepts(provision.LostWrites) // recover would keep the newer data
	report, asked = restoreAbove(seen)
	if n := asked.Newer; n == nil || n.Host != "controller-0" || n.Revision != seen {
		t.Errorf("the stopped member has revision %d: %+v", seen, n)
	}
	if before, err := snapshot.Check(l.context(), report.Before); err != nil || before.Keys != 3 {
		t.Errorf("the state of the stopped member: %+v, %v", before, err)
	}

	seen = l.put(0, "k4", "v")
	l.sh(0, "systemctl stop musterd; echo damaged >/var/lib/muster/member.json")
	l.forget()
	if report, _ = restoreAbove(seen); report.Before != "" {
		t.Errorf("the damaged data was saved as %s", report.Before)
	}
	if record, want := l.sh(0, "cat /etc/muster/cluster.json"), strings.Join(ids[:len(ids)-1], ","); !strings.Contains(record, `"replaces":"`+want+`"`) {
		t.Errorf("the record %s does not have the clusters %s", record, want)
	}

	seen = l.put(0, "k5", "v")
	l.mustReset(provision.ResetOptions{Data: true})
	restoreAbove(seen)
}

// The machine and the certificates are lost, and the last snapshot is of a cluster at its quota.
func TestRestoreLeavesNothingToDo(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.load("backup: {schedule: daily}\nserver: {flags: {auto-disarm-nospace: false}}\n")
	l.mustApply()
	alarm := &etcdserverpb.AlarmRequest{Action: etcdserverpb.AlarmRequest_ACTIVATE, MemberID: 7, Alarm: etcdserverpb.AlarmType_NOSPACE}
	if _, err := etcdserverpb.NewMaintenanceClient(l.client(0).ActiveConnection()).Alarm(l.context(), alarm); err != nil {
		t.Fatal(err)
	}
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	l.hosts[0].Close()
	l.hosts[0] = l.newMachine("controller-0", "new")
	l.load("backup: {schedule: daily}\nserver: {flags: {auto-disarm-nospace: false}}\n")
	if err := os.RemoveAll(l.cluster.PKI.Dir); err != nil {
		t.Fatal(err)
	}
	l.accepts(provision.LostWrites)
	report, err := provision.Restore(l.context(), l.cluster, l.opts, provision.RestoreOptions{File: saved.Path, Confirm: agree})
	if err != nil {
		l.fatal(err)
	}
	if !report.NewCA || report.Revision != saved.Revision || len(report.LeftBehind) != 1 || len(report.Gone) != 1 {
		t.Errorf("%+v", report)
	}
	l.mustBeDone()
}

func TestInterruptedRestoreIsFoundAgain(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.put(0, "k1", "v")
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	ctx, cancel := context.WithCancel(l.context())
	defer cancel()
	opts := l.opts
	opts.Reporter = cutAt(t, point{step: "verify", count: 1}, cancel) // the new IDs are recorded
	how := provision.RestoreOptions{File: saved.Path, BumpRevision: bumpRevision, AboveKnown: true,
		Source: restore.Source{Request: "noon"}, Confirm: agree}
	if _, err := provision.Restore(ctx, l.cluster, opts, how); err == nil {
		t.Fatal("the restore was not interrupted")
	}
	l.put(0, "k2", "v")
	for request, want := range map[string]bool{"": true, "noon": true, "midnight": false} {
		if found, err := provision.InterruptedRestore(l.context(), l.cluster, l.opts, request); err != nil || (found != nil) != want ||
			want && found.File != saved.Path {
			t.Errorf("request %q: %+v, %v", request, found, err)
		}
	}
	if err := os.Remove(saved.Path); err != nil {
		t.Fatal(err)
	}
	found, err := provision.InterruptedRestore(l.context(), l.cluster, l.opts, "")
	if err != nil || found == nil {
		t.Fatalf("without the file: %+v, %v", found, err)
	}
	report, _ := l.restoreByDefault(found.File)
	l.mustHaveKeys("k1", "k2")
	if known, err := workstation.ReadLedger(l.cluster); err != nil || !slices.Equal(known.Replaced, []string{saved.ClusterID}) || report.Before == "" {
		t.Errorf("ledger %+v (%v), report %+v", known, err, report)
	}
}

func (l *lab) mustRefuseAnEmptyCluster(evidence string) {
	l.t.Helper()
	_, err := l.apply()
	if fix := hint.Of(err); !errors.Is(err, provision.ErrExisted) || !strings.Contains(err.Error(), evidence) ||
		!strings.Contains(fix, "muster restore") || !strings.Contains(fix, "--new-cluster") {
		l.t.Fatalf("apply on a bare host: %v (%s)", err, fix)
	}
}

func TestApplyKnowsThatTheClusterExisted(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	l.hosts[0].Close()
	l.hosts[0] = l.newMachine("controller-0", "new")
	l.load("")
	l.mustRefuseAnEmptyCluster("this workstation saw cluster test")
	if unread := l.status().Backups.Unread; len(unread) > 0 {
		t.Errorf("status has listed the snapshots on the new host, and calls these unknown: %q", unread)
	}

	l.forget()
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	defer store.Close()
	keys := filepath.Join(l.dir, "keys")
	if err := os.WriteFile(keys, []byte("[default]\naws_access_key_id = a\naws_secret_access_key = b\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	l.load(fmt.Sprintf("backup: {to: s3://backups/test, endpoint: %s, credentials: %s}\n", store.URL, keys))
	_, err := l.apply()
	l.mustSay(err, "--new-cluster")
}

// All is lost, and somebody insists on an empty cluster before the restore. Only the host can read
// the directory of the backup.
func TestEmptyClusterDoesNotHideTheBackup(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.makeDirectory("/var/lib/muster-test-store")
	l.load("backup: {to: /var/lib/muster-test-store, every: 1s}\n")
	l.mustApply()
	l.awaitArchived(l.put(0, "k1", "v"), 1)
	l.mustReset(provision.ResetOptions{Data: true})
	l.mustPlan() // this workstation knows of the reset
	l.mustHaveWarned("has data from before the reset")
	workstation.NoteInLedger(l.cluster, l.opts.Log, func(e *workstation.Ledger) { e.Deleted = time.Time{} })
	l.mustRefuseAnEmptyCluster("has a continuous backup")
	l.opts.NewCluster = true
	l.mustApply()
	l.opts.NewCluster = false
	spans := l.awaitArchived(1, 2)

	var offered []provision.ArchivedState
	want := provision.ArchiveRequest{Place: provision.ArchivePlace(l.cluster),
		Choose: func(states []provision.ArchivedState) (int, error) { offered = states; return 0, nil }}
	state, err := provision.SaveFromArchive(l.context(), l.cluster, l.opts, want)
	if err != nil || len(offered) != 2 || offered[0].Keys != 1 || offered[1].Keys != 0 || state.History != spans[0].History {
		t.Fatalf("%+v of %+v: %v", state, offered, err)
	}
	l.restoreByDefault(state.File)
	l.sh(0, "systemctl stop musterd")
	old := l.hosts[0].Path("/var/lib/old")
	if err := os.CopyFS(old, os.DirFS(l.hosts[0].Path("/var/lib/muster"))); err != nil {
		t.Fatal(err)
	}
	l.mustApply()
	l.awaitArchived(l.put(0, "k2", "v"), 3)
	l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	offered = nil
	if state, err = provision.SaveFromArchive(l.context(), l.cluster, l.opts, want); err != nil || offered != nil || state.Keys != 2 {
		t.Errorf("after the restore: %+v of %+v: %v", state, offered, err)
	}

	// The disk is set back: a recovery would lose what the backup has.
	l.sh(0, "systemctl stop musterd; rm -rf /var/lib/muster; mv /var/lib/old /var/lib/muster")
	if _, err := l.recover(provision.RecoverOptions{}); err == nil || !strings.Contains(hint.Of(err), "run muster restore --history ") {
		t.Errorf("a recovery without a choice: %v (%s)", err, hint.Of(err))
	}
	var found recovery.Choice
	if _, err := l.recover(provision.RecoverOptions{From: "controller-0",
		Confirm: func(f recovery.Choice) (bool, error) { found = f; return false, nil }}); !errors.Is(err, provision.ErrDeclined) {
		t.Fatal(err)
	}
	if found.Complete || found.Backup == nil || found.Backup.History != state.History || len(found.Doubts) != 1 {
		t.Errorf("found %+v", found)
	}
}

func TestRestoreAndRecoverWithExpiredCertificates(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1)
	l.mustApply()
	saved := l.mustBackup(snapshot.Place{Dir: l.dir, File: "s.db"})
	l.put(0, "k1", "v")
	l.age(-time.Hour, false)
	l.sh(0, "systemctl stop musterd")
	l.mustRecover(provision.RecoverOptions{})
	l.mustHaveKeys("k1")
	l.expire(false)
	l.accepts(provision.LostWrites) // recover would keep the newer data
	report, _ := l.restoreByDefault(saved.Path)
	l.mustHaveKeys()
	if before, err := snapshot.Check(l.context(), report.Before); err != nil || before.Keys != 1 {
		t.Errorf("the state before: %+v, %v", before, err)
	}
	l.age(-time.Hour, true)
	l.sh(0, "systemctl stop musterd")
	l.restoreByDefault(report.Before)
	l.mustHaveKeys("k1")
}

// Two members were set back and have a quorum. The third has the writes that they have lost.
func TestRecoverChoosesBetweenHistories(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.mustApply()
	on := func(script string, hosts ...int) {
		t.Helper()
		for _, i := range hosts {
			l.sh(i, script)
		}
	}
	const stop, start = "systemctl stop musterd", "systemctl start --no-block musterd"
	on(stop, 0, 1, 2)
	for _, h := range l.hosts[:2] {
		if err := os.CopyFS(h.Path("/var/lib/old"), os.DirFS(h.Path("/var/lib/muster"))); err != nil {
			t.Fatal(err)
		}
	}
	on(start, 0, 1, 2)
	l.put(2, "k1", "v")
	on(stop, 0, 1, 2)
	on("rm -rf /var/lib/muster; mv /var/lib/old /var/lib/muster; chmod 0700 /var/lib/muster; "+start, 0, 1)
	l.put(0, "k2", "v")
	if _, err := l.recover(provision.RecoverOptions{}); err == nil || !strings.Contains(err.Error(), "the cluster has a quorum") {
		t.Fatalf("with a quorum: %v", err)
	}
	on(stop, 1)
	l.awaitNoLeader(0)
	if _, err := l.recover(provision.RecoverOptions{}); err == nil || !strings.Contains(err.Error(), "have different timelines") {
		t.Fatalf("without a choice: %v", err)
	}
	on(start, 1)
	l.put(0, "k3", "v")
	report := l.mustRecover(provision.RecoverOptions{From: "controller-2"})
	l.mustHaveKeys("k1")
	if other, err := snapshot.Check(l.context(), report.Before); err != nil || other.Keys != 2 {
		t.Errorf("the other timeline: %+v, %v", other, err)
	}
}
