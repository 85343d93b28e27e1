package converge

import (
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/phase"
	"muster/provision/plan"
)

// planRestoreEnd adds what a restore has left on a host. Its last steps need all hosts, and would
// delay a replacement.
func (s *Planner) planRestoreEnd(h *engine.Host) {
	if h.Facts.Restoring.Snapshot == "" {
		return
	}
	change := plan.Change{Host: h.Name, Action: plan.Remove, Kind: plan.Record, Name: h.Want.Paths.Restoring}
	switch state := collector.TargetOf(s.Run).Phase(); {
	case state.IsOutdated(h.Facts):
		change.Task, change.Details = plan.ForgetRestore, []string{"the cluster has gone on without this restore"}
	case state.Is(phase.Restore, phase.Switched) && len(s.Replaces)+len(s.Absent) == 0:
		change.Task = plan.EndRestore
		change.Details = []string{"ends the restore: restarts the control plane of Kubernetes, and saves the replaced state; all writes stay"}
	default:
		return
	}
	h.Planned = append(h.Planned, change)
}
