package converge

import (
	"context"

	"muster/provision/internal/evidence"
	"muster/provision/internal/kube"
	"muster/provision/plan"
)

// ControlPlane returns the components of Kubernetes that depend on the cluster.
func (s *State) ControlPlane() kube.Plane {
	return kube.Plane{
		Run: s.Run, Owner: evidence.ControlPlane{Cluster: s.Cluster, PKI: s.PKI, IsCopy: s.Copy.Is}, Patience: kube.Patience(s.Members.Ready.Timeout),
	}
}

// planControlPlane leaves restarts to an apply of the main cluster that reaches all machines.
func (s planner) planControlPlane(ctx context.Context, changes []plan.Change) []plan.Change {
	if len(s.Replaces) > 0 || len(s.leftOut) > 0 || len(s.Cluster.Resources()) > 0 {
		return nil
	}
	return s.ControlPlane().PlanRestarts(ctx, changes)
}
