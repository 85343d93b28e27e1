package checkup

import (
	"context"

	"muster/kvserver/report"
	"muster/provision/engine"
	"muster/provision/internal/diagnosis"
)

// readGrowthLimits asks only a member that can have a limit: none lasts in a store that is half empty.
func readGrowthLimits(ctx context.Context, h *engine.Host, m *diagnosis.Member) {
	if m.Quota <= 0 || m.InUse < m.Quota/2 {
		return
	}
	metrics, _ := get(ctx, h, "/metrics") // the use of the quota is reported in any case
	for _, limit := range report.GrowthLimits(metrics) {
		m.GrowthLimits = append(m.GrowthLimits, limit.String())
	}
}
