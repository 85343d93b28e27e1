package provision

import (
	"cmp"
	"path"
	"time"

	"muster/provision/archive"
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
	// Directory is the location if that is a directory which no second host is known to share, so that it may be on the host.
	Directory string `json:"directory,omitempty"`
	// OnHosts and OnWorkstation are the times of the newest snapshots of the present history there; zero if none was found.
	OnHosts       time.Time `json:"onHosts,omitzero"`
	OnWorkstation time.Time `json:"onWorkstation,omitzero"`
	// InLocation is the time of the newest state that the workstation has found in the location, if no member reports Complete.
	InLocation time.Time `json:"inLocation,omitzero"`
	// Unread names the places that could not be read, so that they may have a newer backup.
	Unread []string `json:"unread,omitempty"`
}

// addSnapshots takes those of a cluster, whose ID is empty if no member answers.
func (b *BackupStatus) addSnapshots(r *collector.Result, clusterID string) {
	clusterID = cmp.Or(clusterID, r.Ledger.ClusterID)
	note := func(newest *time.Time, at time.Time, of string) {
		if (of == clusterID || clusterID == "") && at.After(*newest) {
			*newest = at
		}
	}
	for i, h := range r.Hosts {
		note(&b.OnHosts, h.Surroundings.Newest.Time, h.Surroundings.Newest.ClusterID)
		for _, m := range h.Scheduled { // they are listed if the data is lost
			note(&b.OnHosts, m.Time, m.ClusterID)
		}
		if read := r.Evidence.Hosts[i]; read.Settings.State != collector.Present && read.Scheduled.State != collector.Present {
			b.Unread = append(b.Unread, h.Name)
		}
	}
	for _, m := range r.Workstation.Snapshots {
		note(&b.OnWorkstation, m.Time, m.ClusterID)
	}
	if r.Evidence.Snapshots.State == collector.Failed {
		b.Unread = append(b.Unread, "this workstation")
	}
	to := r.Evidence.Setup.BackupTo
	if to != "" && b.Complete.IsZero() {
		for _, span := range archive.Restorable(r.Spans()) {
			note(&b.InLocation, span.To, span.Cluster)
		}
		// An empty location may only be unmounted.
		if r.Evidence.Store.State != collector.Present {
			b.Unread = append(b.Unread, to)
		}
	}
	if path.IsAbs(to) && (len(r.Hosts) == 1 || len(r.Findings.With(diagnosis.BackupNotShared)) > 0) {
		b.Directory = to
	}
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
