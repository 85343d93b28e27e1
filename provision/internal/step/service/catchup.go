package service

import (
	"context"
	"fmt"
	"time"

	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/inflow"
)

// catchUp follows a member that receives its data, or applies the log entries which it has missed. With
// a large store that takes minutes.
type catchUp struct {
	// target was the index of the other members when this one was gap entries behind.
	target, gap uint64
	applied     uint64
	data        arrival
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
	now := sample(ctx, h)
	if c.data.advances(now) {
		extendTimeout(run, h, "receiving its data from the leader")
		return
	}
	others := func() (highest uint64) {
		for _, other := range run.Hosts {
			if other != h && other.Remote != nil {
				highest = max(highest, sample(ctx, other).Applied)
			}
		}
		return highest
	}
	if c.advance(now.Applied, others) {
		extendTimeout(run, h, fmt.Sprintf("catching up: log entry %d of %d", c.applied, c.target))
	}
}

func extendTimeout(run *engine.Run, h *engine.Host, progress string) {
	h.Progress("")(0, 0) // its own text would be in bytes
	run.Report(engine.Progress, h.Step(), h.Name, progress)
}

// sample is zero for a member that does not answer. That is no progress, and the wait has its own error.
func sample(ctx context.Context, h *engine.Host) inflow.Sample {
	metrics, err := get(ctx, httpClient(h), h.Want.Member.MetricsURL+"/metrics")
	if err != nil {
		return inflow.Sample{}
	}
	return inflow.Parse(metrics, time.Now())
}
