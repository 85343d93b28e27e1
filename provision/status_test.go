package provision

import (
	"testing"
	"time"

	"muster/kvserver/report"
	"muster/provision/base/reading"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
)

func TestBackupOnTheDiskOfTheLeaderIsNotCalledComplete(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		inspects, complete bool
		unseen             time.Time
		found              diagnosis.Findings
	}{
		"status, a follower is apart":   {true, true, now.Add(-time.Hour), diagnosis.Findings{{Code: diagnosis.BackupNotShared, Warning: true}}},
		"status, the leader is apart":   {true, false, time.Time{}, diagnosis.Findings{{Code: diagnosis.BackupNotShared}}},
		"watch, all followers see it":   {false, true, time.Time{}, nil},
		"watch, a follower misses some": {false, false, now.Add(-time.Hour), nil},
	} {
		r := &collector.Result{Findings: c.found}
		r.Now, r.Setup = now, diagnosis.Setup{BackupTo: "/mnt/backup", Inspects: c.inspects}
		metrics := map[string]float64{report.BackupComplete: float64(now.Unix()), report.BackupUnseen: float64(c.unseen.Unix())}
		r.Hosts = []diagnosis.Host{{Metrics: reading.Value(diagnosis.Metrics{Values: metrics})}}
		if got := backupStatusOf(r); got.Complete.IsZero() == c.complete {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
