package collector

import (
	"context"
	"time"

	"muster/kvserver/report"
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
		return writes && metrics[diagnosis.IsLeaderMetric] == 1 && last == 0 && metrics[report.BackupFailures] == 0
	}
	limit := time.Now().Add(firstBackupLimit)
	c.each(func(h *Host, to *diagnosis.Host) {
		for c.Setup.BackupTo != "" && h.Remote != nil && pending(to.Metrics.OrZero().Values) && time.Now().Before(limit) &&
			clock.Pause(ctx, 200*time.Millisecond) == nil {
			to.Metrics = ReadMetrics(ctx, *h)
		}
	})
}
