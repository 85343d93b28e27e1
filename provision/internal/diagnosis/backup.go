package diagnosis

import (
	"cmp"
	"strings"
	"time"
)

const (
	// lateBackup is after how many intervals the continuous backup is late. With long intervals it is
	// after two of them and lateMargin.
	lateBackup = 30
	lateMargin = 15 * time.Minute
	// unverified is after how much time its last verification is too old.
	unverified = 3 * 24 * time.Hour
	// lossShown is how long a lost object is reported after the repair.
	lossShown = 24 * time.Hour
)

// LateAfter returns for how long a continuous backup with an interval may lack writes.
func LateAfter(every time.Duration) time.Duration { return min(lateBackup*every, 2*every+lateMargin) }

func failedSnapshots(c *cluster) (found Findings) {
	for _, h := range c.hosts {
		showLog, hasFailed := h.SnapshotLog.Get()
		if !hasFailed {
			continue
		}
		next := onHost(h.Name, showLog)
		again := onHost(h.Name, "systemctl restart "+strings.TrimPrefix(showLog, "journalctl -u "))
		found = append(found, Finding{
			Where: h.Name, Code: BackupBroken, What: "the last scheduled snapshot failed", Needs: Inspection, Next: next,
			Remedy: next.run() + "; when the cause is corrected, " + again.run(),
		})
	}
	return found
}

func brokenBackups(c *cluster) (found Findings) {
	b := c.backup
	if b == nil || c.Setup.ReadOnlyLocation || !c.Serves() { // only a leader writes it
		return nil
	}
	if b.SnapshotOnly {
		return sentSnapshots(c, b)
	}
	add := func(what, remedy string, warning bool) {
		found = append(found, Finding{Where: Cluster, Code: BackupBroken, What: "the continuous backup " + what, Warning: warning,
			Needs: BackupStore, Next: Command{Verb: Logs}, Remedy: remedy})
	}
	broken := func(what string, warning bool) {
		add(what, "check the backup location; muster logs has the reason", warning)
	}
	behind := func(what string, warning bool) {
		if b.Error == "" {
			broken(what, warning)
		} else {
			add(what+": "+b.Error, cmp.Or(b.Hint, "check the backup location; muster doctor tests it from each host"), warning)
		}
		found[len(found)-1].Late = !warning
	}
	late := func(since time.Time) bool { return c.Now.Sub(since) > LateAfter(b.Every) }
	switch {
	case backupDirs(c).WritesApart(): // that is the cause, and has its own finding
	case b.LeaderUnread:
		found = append(found, Finding{
			Where: Cluster, Code: NotRead, Needs: Inspection, Next: status,
			What:   "it is not known whether the continuous backup works: the metrics of the leader cannot be read",
			Remedy: "check the metrics port of the leader, and " + status.run(),
		})
	case b.Complete.IsZero() && (b.Failed || late(b.Started)):
		behind("has not been complete since the leader started", false)
	case !b.Complete.IsZero() && late(b.Complete):
		behind("lacks the newest writes", false)
	case b.Error != "":
		behind("has failed in its last attempt", true)
	}
	switch {
	case b.Damaged:
		broken("cannot be restored", false)
	case b.CheckSkipped != "":
		add("was not verified by "+b.CheckSkipped, "correct that, and the member tries again; muster backup verify checks it from here", true)
	case b.neverVerified(c.Now):
		add("has never been verified", "muster logs has the reason, such as too little free disk space; muster backup verify checks it from here", true)
	case !b.Verified.IsZero() && c.Now.Sub(b.Verified) > unverified:
		broken("was last verified "+b.Verified.Format(time.DateOnly), true)
	}
	if !b.Damaged && c.Now.Sub(b.ObjectLost) < lossShown {
		broken("lost an object at "+b.ObjectLost.Format(time.RFC3339)+", and has a new snapshot", true)
	}
	if b.SnapshotFailed {
		broken("has no recent snapshot, so a restore takes longer", true)
	}
	if b.PruneFailed {
		broken("keeps old objects, because the backup location refuses to delete them", true)
	}
	return found
}

// neverVerified gives the members an hour for the first verification, or longer with long intervals.
func (b *Backup) neverVerified(now time.Time) bool {
	known := !b.VerifierUnread && !b.Started.IsZero() && !b.Complete.IsZero()
	return known && b.Verified.IsZero() && now.Sub(b.Started) > max(time.Hour, lateBackup*b.Every)
}
