package shared

import (
	"context"
	"slices"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/preflight"
)

// FindCauses gives an operation the diagnosis of the cluster. The facts of the hosts must be known.
// Only a replacement depends on a comparison of the keys.
func FindCauses(ctx context.Context, s *converge.State) *collector.Result {
	found := &collector.Result{}
	begun := slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool {
		// A member that has joined proves a cluster, even if its run ended before it recorded the IDs.
		bootstrap, _ := planning.BootstrapOf(h.Facts.Files[h.Unit().Path].Text)
		return bootstrap.State == "existing" || h.Facts.Record.ClusterID != "" || h.Facts.MemberFile != "" && !WasInstalled(h) ||
			h.Facts.Restoring.Snapshot != ""
	})
	if begun || NeverInstalled(s) { // otherwise the first apply was interrupted
		found = s.Observer.ReadCluster(ctx, converge.ReadOptions{HasFacts: true, Compare: len(s.Replaces) > 0})
	}
	if err := found.Ledger.Err(); err != nil && begun {
		s.Report(engine.Warning, "survey", "", err.Error()+", so it is unknown whether the members were rolled back")
	}
	s.Observer.Findings = found.Findings
	return found
}

// RefuseOtherCluster stops an operation whose inventory does not describe the cluster on its hosts.
func RefuseOtherCluster(s *converge.State) error {
	found := &preflight.Error{}
	for _, f := range s.Observer.Findings.Having(diagnosis.WrongHosts) {
		if f.Blocks {
			found.AddFinding(f)
		}
	}
	return found.OrNil()
}

// NeverInstalled reports whether no host has, or is known to have had, a member.
func NeverInstalled(s *converge.State) bool {
	return len(s.Replaces)+len(s.Members.Former) == 0 && !slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool {
		return h.Facts.Data == actual.DataFilled || h.Facts.Unit.Running() || h.Facts.Record.ClusterID != ""
	})
}

// WasInstalled reports whether muster has begun to install a host.
func WasInstalled(h *engine.Host) bool { return h.Facts.Record.CA != "" }
