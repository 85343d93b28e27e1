package collector

import (
	"context"
	"time"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/etcd/inflow"
)

// watchInflow runs a slow reading of a member that does not serve, and finds out meanwhile whether its data arrives.
// A member that lacks its data holds the question for its readiness until the timeout, so this needs no pause of its own.
func watchInflow(ctx context.Context, h *Host, to *diagnosis.Host, during func()) {
	if to.Serves() || !to.Metrics.Present() {
		during()
		return
	}
	sample := func() (inflow.Sample, error) {
		metrics, err := h.get(ctx, "/metrics")
		return inflow.Parse(metrics, time.Now()), err
	}
	before, err := sample()
	if during(); err != nil || before.ReceivesSnapshot() {
		to.Receiving = readingOf(true, err)
		return
	}
	after, err := sample()
	to.Receiving = readingOf(after.ReceivesSnapshot() || after.ReceivesEntries(before), err)
}
