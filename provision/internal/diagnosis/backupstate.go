package diagnosis

import (
	"slices"
	"time"

	"muster/kvserver/report"
	"muster/provision/archive"
)

// Backup is the state of the continuous backup.
type Backup struct {
	// To is its location, and Writer the host of the leader, if that is known.
	To, Writer string `json:",omitzero"`
	// SnapshotOnly reports the scheduled snapshots of an etcd. Complete is then the time of the newest one that was
	// sent, and Unsent are the hosts whose last upload has failed.
	SnapshotOnly bool     `json:",omitzero"`
	Unsent       []string `json:",omitzero"`
	// ObjectLost is when a leader last found an object missing or changed.
	ObjectLost                  time.Time
	SnapshotFailed, PruneFailed bool
	// PruneError is the cause of the latter, which only the hosts of an etcd tell.
	PruneError string `json:",omitzero"`
	Every      time.Duration
	// Complete and Verified are zero if that has not happened since the members started. Started is
	// when the last of them did.
	Complete, Verified, Started time.Time
	// Unseen is since when a follower misses writes in its directory; zero if none does.
	Unseen time.Time `json:",omitzero"`
	// Failed reports that an attempt to write it has failed since then.
	Failed, Damaged bool
	// Error says why the leader's last attempt has failed, and Hint how to correct that.
	Error, Hint string
	// CheckSkipped names the member that has given up the last verification, and says why.
	CheckSkipped string `json:",omitzero"`
	// Spans are what it can restore, if it was read. The last one can be the remains of a history without a snapshot.
	Spans []archive.Span
	// Missing is the number of revisions that the backup has and the cluster has lost.
	Missing int64
	// VerifierUnread reports that Verified may lack the time of the member that verifies.
	VerifierUnread bool `json:",omitzero"`
	// LeaderUnread reports that the metrics of the member that writes the backup are unknown.
	LeaderUnread bool
}

// Backup combines what the members and the hosts report of the backup. It is nil if the inventory has no backup location.
func (e Evidence) Backup() *Backup {
	if e.Setup.BackupTo == "" {
		return nil
	}
	b := &Backup{To: e.Setup.BackupTo, Every: e.Setup.BackupEvery, SnapshotOnly: e.Setup.SnapshotOnly}
	if spans, ok := e.Store.Get(); ok {
		ledger := e.OwnLedger()
		b.Spans = slices.Clone(spans)
		archive.MarkReplaced(b.Spans, append(slices.Clone(ledger.Replaced), ledger.ClusterID))
	}
	if b.SnapshotOnly {
		b.addUploads(e)
		return b
	}
	// Only the leader writes, and one member verifies.
	mayLead := func(h Host) bool { return !h.Metrics.Present() && !h.Member.Absent() }
	leads := func(m Metrics) bool { return m.Values[IsLeaderMetric] != 0 }
	b.LeaderUnread = slices.ContainsFunc(e.Hosts, mayLead) && !slices.ContainsFunc(e.Hosts, func(h Host) bool { return h.Metrics.Is(leads) })
	for _, h := range e.Hosts {
		v, answered := h.view()
		if h.Serves() && (h.Metrics.Is(leads) || answered && v.Leader == v.MemberID) {
			b.Writer = h.Name
		}
		if metrics, ok := h.Metrics.Get(); ok {
			b.addMetrics(metrics.Values, h.clockOffset(), e.Now)
		} else {
			b.VerifierUnread = true
		}
		if condition, ok := h.Condition.Get(); ok {
			b.addCondition(h.Name, condition)
		}
	}
	return b
}

func (b *Backup) addMetrics(metrics map[string]float64, clockOffset time.Duration, now time.Time) {
	// The times are those of the host's clock. One in the future was taken while that was wrong.
	later := func(t *time.Time, metric string) {
		at := time.Unix(int64(metrics[metric]), 0).Add(-clockOffset)
		if metrics[metric] > 0 && at.After(*t) && at.Sub(now) < time.Minute {
			*t = at
		}
	}
	later(&b.Complete, report.BackupComplete)
	later(&b.Verified, report.BackupVerified)
	later(&b.Unseen, report.BackupUnseen)
	later(&b.Started, report.ProcessStart)
	later(&b.ObjectLost, report.BackupObjectLost)
	b.SnapshotFailed = b.SnapshotFailed || metrics[report.BackupSnapshotFailed] > 0
	b.PruneFailed = b.PruneFailed || metrics[report.BackupPruneFailed] > 0
	b.Damaged = b.Damaged || metrics[report.BackupDamaged] > 0
	b.Failed = b.Failed || metrics[report.BackupFailures] > 0
	b.Missing = max(b.Missing, int64(metrics[report.BackupMissing]))
}

func (b *Backup) addCondition(host string, condition report.Condition) {
	if condition.BackupError != "" && condition.Leader == condition.Member {
		b.Error, b.Hint = condition.BackupError, condition.BackupHint
	}
	if reason := condition.BackupCheckSkipped; reason != "" {
		b.CheckSkipped = host + ": " + reason
	}
}
