package provision

import (
	"time"

	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
)

// BackupStatus is the state of the backups that the cluster makes by itself.
type BackupStatus struct {
	// Complete is when the continuous backup last had every write, and Verified when it was
	// last restored and compared with the cluster. Both are zero if that never happened, or if the
	// leader does not share the directory.
	Complete time.Time `json:"complete,omitzero"`
	Verified time.Time `json:"verified,omitzero"`
	Problems []string  `json:"problems,omitempty"`
	// Periodic reports that the location gets the scheduled snapshots of an etcd. Complete is then the time of the newest one.
	Periodic bool `json:"periodic,omitempty"`
}

func backupStatusOf(r *collector.Result) *BackupStatus {
	status := &BackupStatus{}
	if b := r.Backup; b != nil && !mayBeApart(r) {
		status.Complete, status.Verified, status.Periodic = b.Complete, b.Verified, b.Periodic
	}
	for _, f := range r.Findings.With(diagnosis.BackupNotShared, diagnosis.BackupBroken) {
		problem := f.What + "; " + f.Remedy
		if f.Where != diagnosis.Cluster {
			problem = f.Where + ": " + problem
		}
		status.Problems = append(status.Problems, problem)
	}
	return status
}

// mayBeApart reports whether the backup that the leader calls complete may be on its own disk. WatchStatus reads
// no directories, so it goes by the followers.
func mayBeApart(r *collector.Result) bool {
	if r.Evidence.Setup.Inspects {
		return r.Findings.WritesApart()
	}
	return !r.Backup.Unseen.IsZero() && r.Backup.Complete.After(r.Backup.Unseen)
}
