package checkup

import (
	"context"
	"strings"
	"time"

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

// backup combines the metrics of all members: only the leader writes, and one member verifies.
func (c *checkup) backup() {
	wanted := c.Cluster.Backup
	if wanted == nil || wanted.To == "" {
		return
	}
	b := &diagnosis.Backup{Every: wanted.Every.Duration(), Encrypted: wanted.Recipient != ""}
	for i, a := range c.Answers {
		seen := c.Observation.Hosts[i]
		// The times are those of the host's clock.
		later := func(t *time.Time, metric string) {
			if at := time.Unix(int64(a.metrics[metric]), 0).Add(-seen.ClockOffset); a.metrics[metric] > 0 && at.After(*t) {
				*t = at
			}
		}
		later(&b.Complete, "muster_backup_complete_timestamp_seconds")
		later(&b.Verified, "muster_backup_verified_timestamp_seconds")
		later(&b.Started, "process_start_time_seconds")
		b.Damaged = b.Damaged || a.metrics["muster_backup_damaged"] > 0
		b.Failed = b.Failed || a.metrics["muster_backup_failures_total"] > 0
		b.Missing = max(b.Missing, int64(a.metrics["muster_backup_missing_revisions"]))
	}
	c.Observation.Backup = b
}
