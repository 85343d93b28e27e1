package diagnosis

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"muster/kvserver/report"
	"muster/provision/internal/host/desired"
)

// SnapshotLateAfter returns how old the newest snapshot in a backup location may be, given the longest
// gap of the schedule. It allows for the upload, and with a short gap for one that has failed.
func SnapshotLateAfter(gap time.Duration) time.Duration {
	return gap + min(gap, 2*time.Hour) + 10*time.Minute
}

// IsLate reports whether a backup location lacks a recent snapshot. A gap of 0 is unknown.
func IsLate(newest, now time.Time, gap time.Duration) bool {
	return newest.IsZero() || gap > 0 && now.Sub(newest) > SnapshotLateAfter(gap)
}

// sentSnapshots is backups for an etcd. apply tests the location, and has the hosts send what is missing.
func sentSnapshots(c *cluster, b *Backup) (found Findings) {
	f := Finding{Where: Cluster, Code: BackupBroken, Next: apply, Remedy: apply.run() + ", which sends one"}
	failure := b.Error
	if len(b.Unsent) > 0 {
		failure = fmt.Sprintf("the last upload from %s has failed: %s", strings.Join(b.Unsent, ", "), b.Error)
	}
	finishes := len(switched(c)) > 0
	switch late := IsLate(b.Complete, c.Now, b.Every); {
	case b.LeaderUnread: // a failed reading names the cause
		return found
	case b.Complete.IsZero() && finishes: // the last steps of a restore send one
		return found
	case b.Complete.IsZero():
		f.What, f.Late = b.To+" has no snapshot of this cluster", true
	case late:
		f.What, f.Late = fmt.Sprintf("the newest snapshot in %s is of %s", b.To, b.Complete.Format(time.RFC3339)), true
	case b.Error != "":
		f.What, f.Warning = failure, true
	case b.PruneFailed:
		f.What, f.Warning = "the retention in "+b.To+" has failed: "+b.PruneError, true
		f.Needs, f.Next, f.Remedy = BackupStore, status, "give the keys the right for that, or give the bucket an expiry rule"
	default:
		return found
	}
	if b.Error != "" {
		f.Needs, f.Remedy = BackupStore, cmp.Or(b.Hint, "check the backup location")+"; then "+apply.run()+", which sends a snapshot"
		if f.Late {
			f.What += "; " + failure
		}
	}
	found = append(found, f)
	return found
}

// SentOf returns the time of the newest snapshot of a cluster that a result proves; zero if it proves none. It reports
// false for the result of an earlier cluster, which may have had the same ID.
func SentOf(sent report.Sent, clusterID string, revision int64) (newest time.Time, ours bool) {
	if sent.ClusterID != "" && (sent.ClusterID != clusterID || sent.Revision > revision) {
		return time.Time{}, false
	}
	if sent.Newest.After(sent.Tried) { // the clock of another host is ahead
		return sent.Tried, true
	}
	return sent.Newest, true
}

// addUploads combines the results of the hosts of an etcd.
func (b *Backup) addUploads(e Evidence) {
	var clusterID string
	var revision int64
	for _, h := range e.Hosts {
		if h.Serves() && h.Answers() {
			clusterID, revision = h.AnsweredCluster(), max(revision, h.Revision())
		}
	}
	b.LeaderUnread = clusterID == "" || !slices.ContainsFunc(e.Hosts, func(h Host) bool { return h.UploadStatus.Known() })
	results := map[string]report.Sent{}
	for _, h := range e.Hosts {
		sent, ok := h.UploadStatus.Get()
		newest, ours := SentOf(sent, clusterID, revision)
		if !ok || !ours {
			continue
		}
		offset := h.clockOffset()
		if at := newest.Add(-offset); !newest.IsZero() && at.After(b.Complete) && at.Sub(e.Now) < time.Minute {
			b.Complete = at
		}
		sent.Tried, sent.At = sent.Tried.Add(-offset), cmp.Or(sent.At, sent.Tried).Add(-offset)
		results[h.Name] = sent
	}
	b.addUploadFailures(results)
}

// addUploadFailures takes the latest error. That of one host does not count while the location has a snapshot of its period.
func (b *Backup) addUploadFailures(results map[string]report.Sent) {
	names := slices.SortedFunc(maps.Keys(results), func(x, y string) int {
		return cmp.Or(results[x].At.Compare(results[y].At), cmp.Compare(x, y))
	})
	isListed := slices.ContainsFunc(names, func(name string) bool { return results[name].Unlisted == "" })
	for _, name := range names {
		switch sent := results[name]; {
		case sent.Error != "" && sent.Tried.Sub(b.Complete) > desired.SendWindow(b.Every):
			b.Unsent, b.Error, b.Hint = append(b.Unsent, name), sent.Error, sent.Hint
		case !isListed && len(b.Unsent) == 0:
			b.Error, b.Hint = name+" cannot read "+b.To+": "+sent.Unlisted, sent.Hint
		case sent.Error == "" && sent.Own != "": // only a host that has sent has run the retention
			b.PruneFailed, b.PruneError = sent.Warning != "", sent.Warning
		}
	}
	slices.Sort(b.Unsent)
}
