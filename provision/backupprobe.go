package provision

import (
	"context"
	"slices"
	"strings"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/datasource"
)

// backupSteps come last, so that an outage of the store delays no change of the cluster. A
// replacement or a restore has succeeded even without the backup, and only warns.
func backupSteps(s *converge.State) []engine.Step {
	if ArchivePlace(s.Cluster).URL == "" {
		return nil
	}
	name, verify := "continuous backup", datasource.VerifyBackup
	if s.Cluster.SendsSnapshots() {
		name, verify = "backup location", datasource.VerifySending
	}
	return []engine.Step{engine.Together(name, func(ctx context.Context) error {
		if s.SparesPlace() {
			return nil
		}
		leads := func(h *engine.Host) bool { v := s.Roster.Views[h.Name]; return v.Leader == v.MemberID }
		if !s.Cluster.SendsSnapshots() && !slices.ContainsFunc(s.Hosts, leads) {
			s.Report(engine.Warning, name, "", "the continuous backup was not checked: the leader, which writes it, is on a host that is left out")
			return nil
		}
		err := verify(ctx, s.Sources())
		switch {
		case ctx.Err() != nil:
		case err == nil:
			for _, f := range diagnosis.OfBackupDirs(collector.ReadBackupDirs(ctx, collector.TargetOf(s.Run))) {
				s.Report(engine.Warning, name, f.Where, strings.TrimSuffix(f.What+"; "+f.Remedy, "; "))
			}
		case diagnosis.Verb(s.Operation) != diagnosis.Apply:
			s.Report(engine.Warning, name, "", err.Error()+"; the cluster has no current backup until that is repaired, and muster doctor names the fix")
			return nil
		default:
			s.RememberVerified(ctx) // the cluster exists, although the run fails
		}
		return err
	})}
}
