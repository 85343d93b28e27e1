package clusters

import (
	"testing"

	"muster/provision"
	"muster/provision/snapshot"
)

// The host and the ledger are lost, and the backup location has lost its snapshots.
func TestBackupWithoutSnapshotShowsThatTheClusterExisted(t *testing.T) {
	t.Parallel()
	for name, lost := range map[string][]string{"changes are left": {"snapshot-*"}, "only the head is left": {"snapshot-*", "log-*"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 1)
			const to = "/var/lib/muster-test-store"
			l.makeDirectory(to)
			l.load("backup: {to: " + to + ", every: 1s, schedule: never}\n")
			l.mustApply()
			l.put(0, "k1", "v")
			saved := l.mustBackup(snapshot.Place{Dir: t.TempDir(), File: "s.db"})
			last := l.put(0, "k2", "v")
			l.awaitArchived(last, 1)
			l.mustReset(provision.ResetOptions{Data: true})
			for _, pattern := range lost {
				l.sh(0, "rm "+to+"/*/"+pattern)
			}
			l.mustPlan() // this workstation knows of the reset
			l.forget()

			l.mustRefuseAnEmptyCluster("has lost its snapshots")
			if listed := provision.ListBackups(l.context(), l.cluster, l.opts, provision.ArchivePlace(l.cluster)); listed.Remains == nil {
				t.Errorf("the list of backups is %+v", listed)
			}
			l.accepts(provision.LostWrites)
			report, _ := l.restoreByDefault(saved.Path)
			l.mustHaveWarned("shows writes that this source lacks")
			if report.Revision < last+bumpRevision {
				t.Errorf("clients have seen revision %d, and the cluster begins at %d", last, report.Revision)
			}
			l.mustHaveKeys("k1")
		})
	}
}
