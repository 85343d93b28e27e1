package keyusage

import (
	"context"
	"io"

	"muster/kvserver/report"
)

// growthLimits returns none if the member does not tell them.
func (c *connection) growthLimits(ctx context.Context) []report.GrowthLimit {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	response, err := c.get(ctx, "/metrics")
	if err != nil {
		return nil
	}
	defer response.Body.Close() //nolint:errcheck // it was only read
	metrics, _ := io.ReadAll(io.LimitReader(response.Body, 10<<20))
	return report.GrowthLimits(metrics)
}
