package install

import (
	"context"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/supervisor"
	"muster/provision/plan"
	"muster/provision/remote"
)

// Unit writes the unit after systemd has verified it, and enables it. The manifest of a static
// pod is written where the kubelet does not read it yet. Unit runs after everything that the
// unit needs is installed, so that a host that reboots meanwhile starts nothing incomplete.
//
// The unit of a new member waits until the member list is known that the member joins with.
func Unit(ctx context.Context, h *engine.Host) error {
	if h.Role.New() {
		return nil
	}
	reload := h.Facts.Unit.NeedsReload
	for _, c := range h.Take(plan.WriteUnit) {
		if err := writeUnit(ctx, h, file(h.Want.Files, c.Name)); err != nil {
			return err
		}
		reload = true
	}
	unit := h.Unit()
	enable := len(h.Take(plan.EnableUnit)) > 0
	if reload && !enable && !unit.IsPod() { // enabling reloads
		if _, err := h.Remote.Run(ctx,
			remote.Command{Label: "reload " + unit.Title(), Functions: supervisor.Functions(h.Want), Script: "unit_reload"}); err != nil {
			return err
		}
	}
	if enable {
		return h.ChangeByScript(ctx, "enabled "+unit.Name, remote.Command{
			Label: "enable " + unit.Name, Functions: supervisor.Functions(h.Want), Script: "unit_enable",
		})
	}
	return nil
}

func writeUnit(ctx context.Context, h *engine.Host, f desired.File) error {
	if err := markRestart(ctx, h, f.Path); err != nil {
		return err
	}
	to := target(f)
	if !h.Unit().IsPod() {
		to.Check = `systemd-analyze verify --man=no "$new"`
	}
	return h.Change(ctx, "wrote "+f.Path, func(ctx context.Context) error {
		return h.Remote.WriteFile(ctx, to, f.Content)
	})
}
