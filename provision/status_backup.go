package provision

import (
	"path"
	"time"

	"muster/provision/internal/catalog"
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

// addNewest takes the newest backup of the cluster in each kind of place.
func (b *BackupStatus) addNewest(r *collector.Result) {
	own := r.Catalog().Current(r.Records().Cluster())
	newestIn := func(kind catalog.Kind) time.Time {
		newest, _ := own.In(kind).Newest()
		return newest.Time
	}
	b.OnHosts, b.OnWorkstation = newestIn(catalog.Host), newestIn(catalog.Workstation)
	if onHost, _ := own.In(catalog.Host).Newest(); onHost.Automatic && b.OnHosts.Sub(b.OnWorkstation) < time.Minute {
		own = own.Where(func(e catalog.Entry) bool { return !e.Automatic || e.Place == catalog.Local }) // the operation has saved both
		b.OnHosts = newestIn(catalog.Host)
	}
	for _, u := range own.Unread {
		if u.Place.Kind != catalog.Location {
			b.Unread = append(b.Unread, u.Place.Name)
		}
	}
	if r.Setup.BackupTo != "" && b.Complete.IsZero() {
		b.InLocation = newestIn(catalog.Location)
		if !r.Store.Present() { // an empty location may only be unmounted
			b.Unread = append(b.Unread, r.Setup.BackupTo)
		}
	}
	if to := r.Setup.BackupTo; path.IsAbs(to) && (len(r.Hosts) == 1 || len(r.Findings.With(diagnosis.BackupNotShared)) > 0) {
		b.Directory = to
	}
}

func backupStatusOf(r *collector.Result) *BackupStatus {
	status := &BackupStatus{}
	if b := r.Backup(); b != nil && !mayBeApart(r, b) {
		status.Complete, status.Verified, status.Periodic = b.Complete, b.Verified, b.SnapshotOnly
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
func mayBeApart(r *collector.Result, b *diagnosis.Backup) bool {
	if r.Setup.Inspects {
		return r.Findings.WritesApart()
	}
	return !b.Unseen.IsZero() && b.Complete.After(b.Unseen)
}
