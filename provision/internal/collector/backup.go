package collector

import (
	"context"
	"slices"
	"time"

	"muster/kvserver/report"
	"muster/provision/archive"
	"muster/provision/base/clock"
	"muster/provision/internal/diagnosis"
)

// firstBackupLimit is how long Read waits at most for the first backup of a leader.
const firstBackupLimit = 15 * time.Second

// awaitFirstBackup waits until a new leader has compared the continuous backup with its data. Until
// then nothing shows that the backup has writes which the cluster has lost.
func (c *reader) awaitFirstBackup(ctx context.Context) {
	pending := func(metrics map[string]float64) bool {
		last, writes := metrics[report.BackupComplete]
		return writes && metrics[isLeader] == 1 && last == 0 && metrics[report.BackupFailures] == 0
	}
	limit := time.Now().Add(firstBackupLimit)
	c.each(func(h *Host, to *HostReadings) {
		for c.Setup.BackupTo != "" && h.Remote != nil && pending(to.Metrics.Value.Values) && time.Now().Before(limit) && clock.Pause(ctx, 200*time.Millisecond) == nil {
			to.Metrics = ReadMetrics(ctx, *h)
		}
	})
}

// useBackup combines the metrics of all members: only the leader writes, and one member verifies.
func (r *Result) useBackup() {
	setup, store := r.Evidence.Setup, r.Evidence.Store
	if setup.BackupTo == "" {
		return
	}
	if setup.Spared {
		r.SparedPlace = setup.BackupTo
	}
	b := &diagnosis.Backup{To: setup.BackupTo, Every: setup.BackupEvery, Encrypted: setup.Encrypted, Spans: slices.Clone(store.Value)}
	archive.MarkReplaced(b.Spans, append(slices.Clone(r.Ledger.Replaced), r.Ledger.ClusterID))
	switch store.State {
	case Failed:
		b.ReadError = store.Error
	case Absent:
		b.EmptyPlace = setup.BackupTo
	}
	if r.Backup = b; setup.Periodic {
		r.useSent(b)
		return
	}
	b.LeaderUnread = slices.ContainsFunc(r.Evidence.Hosts, func(h HostReadings) bool {
		return h.Metrics.State != Present && h.Member.State != Absent
	})
	for i, h := range r.Evidence.Hosts {
		seen, metrics := r.Hosts[i], h.Metrics.Value.Values
		b.LeaderUnread = b.LeaderUnread && metrics[isLeader] == 0
		if v := h.Member.Value.View; seen.Member.Serves && (metrics[isLeader] == 1 || v.MemberID != 0 && v.Leader == v.MemberID) {
			b.Writer = h.Name
		}
		b.VerifierUnread = b.VerifierUnread || h.Metrics.State != Present
		// The times are those of the host's clock. One in the future was taken while that was wrong.
		later := func(t *time.Time, metric string) {
			if at := time.Unix(int64(metrics[metric]), 0).Add(-seen.ClockOffset); metrics[metric] > 0 && at.After(*t) && at.Sub(r.Now) < time.Minute {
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
		if c := h.Condition.Value; c.BackupError != "" && c.Leader == c.Member {
			b.Error, b.Hint = c.BackupError, c.BackupHint
		}
		if reason := h.Condition.Value.BackupCheckSkipped; reason != "" {
			b.CheckSkipped = h.Name + ": " + reason
		}
		b.Missing = max(b.Missing, int64(metrics[report.BackupMissing]))
	}
}
