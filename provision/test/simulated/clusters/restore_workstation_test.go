package clusters

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"muster/provision"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/workstation"
)

// newLostLab returns a lab with a new machine and without a ledger, whose former member has written a backup
// to a bucket. It also returns that member's URL, and the lines of the inventory.
func newLostLab(t *testing.T) (l *lab, former, backup string) {
	l, objects := newLab(t, 1), s3mem.New()
	keys := filepath.Join(l.dir, "keys")
	l.must(objects.CreateBucket("backups"))
	l.must(os.WriteFile(keys, []byte("[default]\naws_access_key_id = a\naws_secret_access_key = b\n"), 0o600))
	store := httptest.NewServer(gofakes3.New(objects).Server())
	t.Cleanup(store.Close)
	backup = fmt.Sprintf("backup: {to: s3://backups/a, endpoint: %s, credentials: %s, every: 1s}\n", store.URL, keys)
	l.load(backup)
	l.mustApply()
	l.awaitArchived(l.put(0, "k1", "v"), 1)
	former = l.cluster.Hosts[0].ClientURL()
	l.systemctl("stop", 0)
	l.forget()
	l.hosts[0] = l.newMachine("controller-0", "new")
	l.load(backup)
	l.accepts(provision.LostWrites)
	return l, former, backup
}

func (l *lab) restoreNewest() *provision.RestoreReport {
	l.t.Helper()
	state, err := provision.SaveFromArchive(l.context(), l.cluster, l.opts, provision.ArchiveRequest{Place: provision.ArchivePlace(l.cluster)})
	l.must(err)
	source := restore.Source{Place: l.cluster.Backup.To, History: state.History, Index: state.Index, ClusterID: state.Cluster}
	how := provision.RestoreOptions{File: state.File, BumpRevision: bumpRevision, AboveKnown: true, Source: source, Confirm: agree}
	report, err := provision.Restore(l.context(), l.cluster, l.opts, how)
	l.must(err)
	return report
}

func TestNewWorkstationLearnsTheFormerMachines(t *testing.T) {
	t.Parallel()
	l, former, backup := newLostLab(t)
	l.load(strings.Replace(backup, "s3://backups/", "s3://missing/", 1))
	if f := l.status().Findings[0]; f.Next != "muster status" || f.Needs != "backup-store" {
		t.Errorf("the backup cannot be read, and status has %+v", f)
	}
	l.load(backup)

	report := l.restoreNewest()
	if !slices.Equal(report.Gone, []string{former}) || len(report.LeftBehind) != 1 || report.LeftBehind[0].ClientURL != former {
		t.Errorf("the result has %+v", report.Moves)
	}
	known, err := workstation.ReadLedger(l.cluster)
	if err != nil || len(known.Replaced) != 1 || !slices.Contains(known.ClientURLs(), former) {
		t.Errorf("the state file is %+v, %v", known, err)
	}
	if spans := l.awaitArchived(l.put(0, "k2", "v"), 2); spans[0].Replaced.IsZero() {
		t.Error("the backup has two timelines that compete")
	}
}

// The original does not answer, so the drill is not known to be a copy.
func TestDrillUnderAnotherNameReplacesNothing(t *testing.T) {
	t.Parallel()
	l, _, backup := newLostLab(t)
	l.load("token: drill\n" + backup)
	if report := l.restoreNewest(); len(report.LeftBehind)+len(report.Gone) > 0 {
		t.Errorf("the result has %+v", report.Moves)
	}
}

func TestCopyLeavesAnOriginalAloneThatIsOutOfSight(t *testing.T) {
	t.Parallel()
	l, _, _ := newLostLab(t)
	l.accepts()
	before := l.spans()
	state, err := provision.SaveFromArchive(l.context(), l.cluster, l.opts, provision.ArchiveRequest{Place: provision.ArchivePlace(l.cluster)})
	l.must(err)
	how := provision.RestoreOptions{File: state.File, BumpRevision: bumpRevision, Confirm: agree}
	_, err = provision.Restore(l.context(), l.cluster, l.opts, how)
	l.mustSay(err, "--copy", "--yes-lose-writes test")

	how.Copy = true
	report, err := provision.Restore(l.context(), l.cluster, l.opts, how)
	l.must(err)
	l.mustHaveKeys("k1")
	l.mustApply() // it would complete a backup
	if after := l.spans(); len(after) != len(before) || !after[0].Replaced.IsZero() || len(report.Gone) > 0 {
		t.Errorf("the backup had %+v, and has %+v; the result has %+v", before, after, report.Moves)
	}
	if unit := l.sh(0, "cat /etc/systemd/system/musterd.service"); strings.Contains(unit, "s3://") {
		t.Errorf("the copy has the location of its original:\n%s", unit)
	}
}
