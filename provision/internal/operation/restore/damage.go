package restore

import (
	"context"
	"slices"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/operation/restore/strategy"
)

// Damage is what has happened to a restored cluster before the restore was finished.
type Damage struct {
	diagnosis.Finding
	// Total reports that no member serves, and that a backup is the best source that is left.
	Total bool
}

// DamageSince returns what has to be repaired before the last steps of a restore; nil for nothing.
// It reads the cluster as status does, so that both name the same command.
func DamageSince(ctx context.Context, s *converge.Observer, restore phase.State) *Damage {
	seen := s.ReadCluster(ctx, converge.ReadOptions{HasFacts: true})
	if f, found := seen.Findings.Rebuild(); found {
		serves := seen.Serves()
		return &Damage{Finding: f, Total: !serves && f.Next.Verb == diagnosis.Restore}
	}
	_, lost := seen.Findings.Having(diagnosis.LostMember).First()
	_, moved := seen.Findings.With(diagnosis.AddressChanged).First()
	outside := slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool { return restore.StageOf(h.Facts) < phase.Staged })
	resized := seen.KnowsVoters() && len(seen.Voters()) != len(seen.Hosts)
	if !lost && !moved && !outside && !resized {
		return nil
	}
	f, found := seen.Findings.First()
	if !found {
		f = diagnosis.Finding{Where: diagnosis.Cluster, What: "the members are not those of the inventory", Remedy: "run muster status"}
	}
	return &Damage{Finding: f}
}

// Extent describes the damage to package strategy.
func (d *Damage) Extent() strategy.Damage {
	if d.Total {
		return strategy.Total
	}
	return strategy.Repairable
}
