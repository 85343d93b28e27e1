package checkup

import (
	"context"
	"slices"
	"strings"
	"time"

	"muster/kvserver/report"
	"muster/provision/engine"
	"muster/provision/internal/diagnosis"
	"muster/provision/remote"
)

// readBackups asks a host about its scheduled snapshots and about the continuous backup.
func (c *checkup) readBackups(ctx context.Context, h *engine.Host, seen *diagnosis.Host, answer *Answer) {
	if c.Cluster.Backup.To != "" && seen.Running {
		answer.metrics = metricsOf(ctx, h)
	}
	if h.Want.Backup == nil {
		return
	}
	unit := h.Want.Paths.BackupService
	result, err := h.Remote.Run(ctx, remote.Command{
		Label: "read the state of " + unit, Script: `systemctl show --property=Result "$1"`, Args: []string{unit}, AsLogin: true,
	})
	if value := strings.TrimPrefix(strings.TrimSpace(result.Stdout), "Result="); err == nil && value != "" && value != "success" {
		seen.SnapshotLog = "journalctl -u " + unit
	}
}

// firstBackupLimit is how long a checkup waits at most for the first backup of a leader.
const firstBackupLimit = 15 * time.Second

// awaitFirstBackup waits until a new leader has compared the continuous backup with its data. Until
// then nothing shows that the backup has writes which the cluster has lost.
func (c *checkup) awaitFirstBackup(ctx context.Context) {
	at := slices.IndexFunc(c.Answers, func(a Answer) bool { return a.View.Leader != 0 && a.View.Leader == a.View.MemberID })
	if at < 0 {
		return
	}
	pending := func(metrics map[string]float64) bool {
		last, writes := metrics[report.BackupComplete]
		return writes && last == 0 && metrics[report.BackupFailures] == 0
	}
	limit := time.After(firstBackupLimit)
	for leader := &c.Answers[at]; pending(leader.metrics); {
		select {
		case <-time.After(200 * time.Millisecond):
			leader.metrics = metricsOf(ctx, c.hosts[at])
		case <-limit:
			return
		case <-ctx.Done():
			return
		}
	}
}

// backup combines the metrics of all members: only the leader writes, and one member verifies.
func (c *checkup) backup() {
	wanted := c.Cluster.Backup
	if wanted == nil || wanted.To == "" {
		return
	}
	if c.SparesPlace() {
		c.SparedPlace = wanted.To
	}
	b := &diagnosis.Backup{Every: wanted.Every.Duration(), Encrypted: wanted.Recipient != ""}
	for i, a := range c.Answers {
		seen := c.Observation.Hosts[i]
		// The times are those of the host's clock. One in the future was taken while that was wrong.
		later := func(t *time.Time, metric string) {
			if at := time.Unix(int64(a.metrics[metric]), 0).Add(-seen.ClockOffset); a.metrics[metric] > 0 && at.After(*t) && time.Until(at) < time.Minute {
				*t = at
			}
		}
		later(&b.Complete, report.BackupComplete)
		later(&b.Verified, report.BackupVerified)
		later(&b.Started, report.ProcessStart)
		later(&b.ObjectLost, report.BackupObjectLost)
		b.SnapshotFailed = b.SnapshotFailed || a.metrics[report.BackupSnapshotFailed] > 0
		b.PruneFailed = b.PruneFailed || a.metrics[report.BackupPruneFailed] > 0
		b.Damaged = b.Damaged || a.metrics[report.BackupDamaged] > 0
		b.Failed = b.Failed || a.metrics[report.BackupFailures] > 0
		b.Missing = max(b.Missing, int64(a.metrics[report.BackupMissing]))
	}
	c.Observation.Backup = b
}
