package apply

import (
	"context"

	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/operation/recovery"
	"muster/provision/internal/operation/restore"
)

// migrationIsInterrupted reports whether an earlier apply has ended in the switch to another server,
// and all hosts are there to resume it.
func (a *Run) migrationIsInterrupted() bool {
	s := a.s
	state := collector.TargetOf(s.Run).Phase()
	begun := state.Operation == phase.Restore && state.Record.ChangesServer && !state.Record.Aborting
	return begun && state.Blocks() && len(s.Absent)+len(s.Replaces) == 0
}

func (a *Run) needsMigration() bool { return a.s.Migration.ServerChange != nil }

// migrate creates the cluster again on its locked hosts, with the server of the inventory and all of its data.
// The revision goes on where it was, because no write is given up.
func (a *Run) migrate(ctx context.Context) error {
	s := a.s
	a.migrates = true
	if err := s.Planner.BeginAgain(); err != nil {
		return err
	}
	shared.UseClient(s)
	var left []string
	err := recovery.Migrate(ctx, s, a.o.Guards, func(ctx context.Context, result restore.Result) {
		a.o.Migrated(ctx, s)
		left = result.ControlPlane.Left
	})
	for _, text := range left {
		s.Report(engine.Warning, "control plane", "", text)
	}
	return err
}
