// Package service starts, stops and observes the member on a host, whether systemd or the
// kubelet runs it.
package service

import (
	"cmp"
	"context"
	"strings"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/host/query"
	"muster/provision/internal/host/supervisor"
	"muster/provision/remote"
)

// Start starts the member and does not wait for it.
func Start(ctx context.Context, h *engine.Host) error {
	unit := h.Unit().Title()
	start := "unit_start"
	if h.Facts.Unit.Running() && h.Facts.StartRefused() { // it waits for its next attempt
		start = "unit_restart"
	}
	err := h.ChangeByScript(ctx, "started "+unit, remote.Command{
		Label:     "start " + unit,
		Functions: supervisor.Functions(h.Want), Script: liftGuard(h) + `rm -f ` + h.Want.Paths.RestartMark + `; ` + start,
	})
	if err != nil {
		return err
	}
	h.MarkStarted()
	if h.Unit().IsPod() { // the kubelet continues its count
		countRestarts(ctx, h)
	} else {
		h.MarkRestarts(0)
	}
	return nil
}

// Restart stops the member, waits until its process has ended and starts it again:
// whatever answers from then on is the new process.
func Restart(ctx context.Context, h *engine.Host) error {
	unit := h.Unit().Title()
	err := h.ChangeByScript(ctx, "restarted "+unit, remote.Command{
		Label:     "restart " + unit,
		Functions: supervisor.Functions(h.Want), Script: liftGuard(h) + `unit_restart && rm -f ` + h.Want.Paths.RestartMark,
	})
	if err != nil {
		return err
	}
	h.MarkStarted()
	countRestarts(ctx, h)
	return nil
}

// liftGuard returns the script that lets a new member start without data. Operations that give a
// host a new member remove the IDs from its record. The guard stays until this moment, when the
// unit and the snapshot are in place: a host that reboots earlier starts nothing.
func liftGuard(h *engine.Host) string {
	if h.Facts.Record.ClusterID != "" {
		return ""
	}
	return hostdata.LiftGuard(h.Want.Paths.Guard)
}

// countRestarts remembers how often the member was restarted before, which does not count
// as a failure of what comes next.
func countRestarts(ctx context.Context, h *engine.Host) {
	if now, err := State(ctx, h); err == nil {
		h.MarkRestarts(now.Restarts)
	}
}

// Stop stops the member, unless it does not run. Its data may be copied or moved next, and it may
// have been started since the facts were read, so Stop asks the host.
func Stop(ctx context.Context, h *engine.Host) error {
	unit := h.Unit().Title()
	now, err := State(ctx, h)
	if err != nil {
		return err
	}
	if isStopped(h.Facts.Unit) && isStopped(now) {
		return nil
	}
	err = h.ChangeByScript(ctx, "stopped "+unit, remote.Command{
		Label: "stop " + unit, Functions: supervisor.Functions(h.Want), Script: "unit_stop",
	})
	if err == nil {
		h.MarkStopped()
	}
	return err
}

func isStopped(u actual.UnitFact) bool {
	return !u.Loaded || u.Active == "inactive" || u.Active == "failed"
}

// State reads the state of the unit.
func State(ctx context.Context, h *engine.Host) (actual.UnitFact, error) {
	sections, err := query.All(ctx, h.Remote, remote.Command{
		Label:     "read the state of " + h.Unit().Title(),
		Functions: supervisor.Functions(h.Want), Script: "section unit; unit_facts",
	})
	if err != nil {
		return actual.UnitFact{}, err
	}
	var u actual.UnitFact
	err = u.Read(sections.Get("unit"))
	return u, query.Explain(h.Name, "read the state of "+h.Unit().Title(), err)
}

// journalLines is the number of lines that explain a failure.
const journalLines = "20"

// Journal returns the last lines of the member's output, oldest first. If they cannot be read, its last line says so.
func Journal(ctx context.Context, h *engine.Host) []string {
	result, err := query.Run(ctx, h.Remote, remote.Command{
		Label: "read the journal", Functions: supervisor.Functions(h.Want), Script: `section log; unit_log "$1"`, Args: []string{journalLines},
	})
	lines := strings.Split(result.Get("log").Text(), "\n")
	if err = cmp.Or(err, result.Err()); err != nil {
		lines = append(lines, "unknown: "+err.Error())
	}
	return lines
}
