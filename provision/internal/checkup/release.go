package checkup

import (
	"context"

	"muster/kvserver/report"
	"muster/provision/engine"
)

// Release returns the release of the musterd that runs on a host. It is empty for etcd, and for a
// member that does not answer.
func Release(ctx context.Context, h *engine.Host) string {
	metrics, _ := get(ctx, h, "/metrics") // the problem of the member has the reason
	return report.ReleaseOfMetrics(metrics)
}
