package collector

import (
	"testing"

	"muster/kvserver/report"
	"muster/provision/internal/diagnosis"
)

func TestBackupErrorIsThatOfTheLeader(t *testing.T) {
	r := &Result{}
	r.Evidence.Setup.BackupTo, r.Hosts = "s3://bucket", make([]diagnosis.Host, 2)
	for _, c := range []report.Condition{{Member: "a", Leader: "a", BackupError: "expired", BackupHint: "renew"}, {Member: "b", Leader: "a", BackupError: "earlier"}} {
		r.Evidence.Hosts = append(r.Evidence.Hosts, HostReadings{Condition: readingOf(c, nil)})
	}
	if r.useBackup(); r.Backup.Error != "expired" || r.Backup.Hint != "renew" {
		t.Errorf("%+v", r.Backup)
	}
}
