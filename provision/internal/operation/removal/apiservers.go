package removal

import (
	"context"
	"slices"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/kube"
	"muster/provision/inventory"
)

// controlPlane returns the kube-apiservers, which are to do without the member of Host.
func (r *Removal) controlPlane() (kube.Plane, kube.Removal) {
	plane, removal := r.kubernetes.ControlPlane(), kube.Removal{Changes: r.lists}
	is := func(h inventory.Host) bool { return h.Name == r.Host }
	plane.Members.Leaving = []inventory.Host{r.Cluster.Hosts[slices.IndexFunc(r.Cluster.Hosts, is)]}
	plane.Members.Staying = slices.DeleteFunc(slices.Clone(r.Cluster.Hosts), func(h inventory.Host) bool {
		// A host can be in the inventory before it has joined, or after it was removed.
		return is(h) || !slices.ContainsFunc(r.observer.Roster.Members, func(l planning.Listed) bool { return l.Name == h.Name })
	})
	removal.Members = plane.Members.Leaving
	return plane, removal
}

// checkAPIServers plans their new lists, and refuses to leave one without a member.
func (r *Removal) checkAPIServers(ctx context.Context, move *planning.Move) error {
	plane, _ := r.controlPlane()
	if r.lists = plane.PlanLists(ctx); move == nil || !move.Alive {
		return nil
	}
	_, removal := r.controlPlane()
	return plane.CheckRemoval(ctx, removal)
}

// releaseAPIServers gives the kube-apiservers their new lists. It ends the use of their machines.
func (r *Removal) releaseAPIServers(ctx context.Context, move *planning.Move) error {
	plane, removal := r.controlPlane()
	if move != nil && move.Alive {
		if err := r.kubernetes.BeforeRemoval(ctx, plane, removal); err != nil {
			return err
		}
	}
	if _, err := plane.Follow(ctx, r.lists); err != nil {
		return err
	}
	return r.On(r.APIServers, (*engine.Host).Disconnect)
}
