package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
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
func (d *diagnosis) sentSnapshots(b *Backup) {
	apply := Command{Verb: Apply}
	f := Finding{Where: Cluster, Code: BackupBroken, Next: apply, Remedy: apply.run() + ", which sends one"}
	failure := b.Error
	if len(b.Unsent) > 0 {
		failure = fmt.Sprintf("the last upload from %s has failed: %s", strings.Join(b.Unsent, ", "), b.Error)
	}
	finishes := slices.ContainsFunc(d.hosts, func(h host) bool { return h.Unfinished.Finish.Verb != "" })
	switch late := IsLate(b.Complete, d.Now, b.Every); {
	case b.LeaderUnread: // the gaps name the cause
		return
	case b.Complete.IsZero() && finishes: // the last steps of a restore send one
		return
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
		return
	}
	if b.Error != "" {
		f.Needs, f.Remedy = BackupStore, cmp.Or(b.Hint, "check the backup location")+"; then "+apply.run()+", which sends a snapshot"
		if f.Late {
			f.What += "; " + failure
		}
	}
	d.add(f)
}
