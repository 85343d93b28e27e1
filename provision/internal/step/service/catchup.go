package service

import (
	"context"
	"fmt"
	"regexp"
	"strconv"

	"muster/provision/internal/engine"
)

// catchUp follows a member that applies the log entries which it has missed. With a large store that takes minutes.
type catchUp struct {
	// target was the index of the other members when this one was gap entries behind.
	target, gap uint64
	applied     uint64
}

// advance reports whether the member has come closer to the others. It gets a new target only if the gap has
// shrunk by a tenth, so the wait ends for a member that is too slow, or not ready for another reason.
func (c *catchUp) advance(applied uint64, others func() uint64) bool {
	if applied <= c.applied {
		return false
	}
	c.applied = applied
	if applied < c.target {
		return true
	}
	target := others()
	if target <= applied {
		return false
	}
	gap := target - applied
	if c.gap > 0 && gap*10 > c.gap*9 {
		return false
	}
	c.target, c.gap = target, gap
	return true
}

// read asks the members, and reports the progress.
func (c *catchUp) read(ctx context.Context, run *engine.Run, h *engine.Host) {
	others := func() (highest uint64) {
		for _, other := range run.Hosts {
			if other != h && other.Remote != nil {
				highest = max(highest, appliedIndex(ctx, other))
			}
		}
		return highest
	}
	if c.advance(appliedIndex(ctx, h), others) {
		h.Progress("")(0, 0) // extends the timeout; its text would be in bytes
		run.Report(engine.Progress, h.Step(), h.Name, fmt.Sprintf("catching up: log entry %d of %d", c.applied, c.target))
	}
}

var appliedMetric = regexp.MustCompile(`(?m)^etcd_server_proposals_applied_total (\S+)$`)

// appliedIndex is 0 if the index is unknown.
func appliedIndex(ctx context.Context, h *engine.Host) uint64 {
	metrics, err := get(ctx, httpClient(h), h.Want.Member.MetricsURL+"/metrics")
	found := appliedMetric.FindSubmatch(metrics)
	if err != nil || found == nil {
		return 0
	}
	index, _ := strconv.ParseFloat(string(found[1]), 64) // 0 for any other text
	return uint64(index)
}
