package provision

import (
	"context"
	"time"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/operation/recovery"
)

// changeIsInterrupted reports whether an earlier apply has ended in the switch to another server, and all hosts are there to resume it.
func changeIsInterrupted(s *converge.State) bool {
	state := collector.TargetOf(s.Run).Phase()
	begun := state.Operation == phase.Restore && state.Record.ChangesServer && !state.Record.Aborting
	return begun && state.Blocks() && len(s.Absent)+len(s.Replaces) == 0
}

// changeServer creates the cluster again on its locked hosts, with the server of the inventory and all of its data.
// The revision goes on where it was, because no write is given up.
func changeServer(ctx context.Context, o Options, s *converge.State) error {
	if s.Approval.Plan != nil {
		if err := s.Do(ctx, engine.Once("distribute", s.Programs.DistributePlanned(s.Run))); err != nil {
			return shared.WithJournals(ctx, s.Run, err)
		}
	}
	if err := s.Planner.BeginAgain(); err != nil {
		return err
	}
	o.AskKubernetes = false // the rest of apply does so
	shared.UseClient(s)
	r := &recovery.Recovery{State: s, ChangesServer: true}
	report, err := rebuild(ctx, time.Now(), o, RecoverOptions{Confirm: recovery.HasAllWrites}, r)
	if err != nil {
		return err
	}
	for _, text := range report.ControlPlane.Left {
		s.Report(engine.Warning, "control plane", "", text)
	}
	return nil
}
