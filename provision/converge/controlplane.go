package converge

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/internal/evidence"
	"muster/provision/internal/kube"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// ControlPlane returns the components of Kubernetes that depend on the cluster.
func (s *State) ControlPlane() kube.Plane {
	members := s.succession
	members.Staying = s.Cluster.Hosts
	return kube.Plane{
		Run: s.Run, Owner: evidence.ControlPlane{Cluster: s.Cluster, PKI: s.PKI, IsCopy: s.Copy.Is}, Members: members, Patience: kube.Patience(s.Members.Ready.Timeout),
	}
}

// planControlPlane leaves restarts to an apply of the main cluster that reaches all machines.
func (s planner) planControlPlane(ctx context.Context, changes []plan.Change) []plan.Change {
	s.succession = evidence.Succession{WasAlone: len(s.Roster.Members) == 1}
	for _, l := range s.Roster.Members {
		for _, url := range l.ClientURLs {
			if !l.Ignored && !slices.ContainsFunc(s.Cluster.Hosts, func(h inventory.Host) bool { return h.ClientURL() == url }) {
				s.succession.Leaving = append(s.succession.Leaving, evidence.HostAt(l.Name, url))
			}
		}
	}
	if s.Members.KeepOthers && len(s.succession.Leaving) == 0 { // the members may not be those of the inventory yet
		return nil
	}
	return s.ControlPlane().PlanAPIServers(ctx, changes, len(s.Replaces)+len(s.leftOut)+len(s.Cluster.Resources()) == 0)
}

// beforeRemoval prepares the kube-apiservers for the removal of all members that the inventory lacks.
func (s roller) beforeRemoval(ctx context.Context) error {
	ledger := evidence.ReadLedger(s.Cluster)
	known, r := ledger.Value, kube.Removal{Changes: s.Plan.Changes}
	r.Moves = len(known.Members) > 0 && !slices.ContainsFunc(s.Cluster.Hosts, func(h inventory.Host) bool { return known.Has(h.ClientURL()) })
	for _, h := range s.succession.Leaving {
		if !slices.Contains(engine.Names(s.Hosts), h.Name) {
			r.Members = append(r.Members, h)
		}
	}
	r.Moves = r.Moves || ledger.State == evidence.Failed && len(r.Members) > 0 // only the ledger can rule a move out
	if r.Moves && len(s.leftOut) > 0 {
		return engine.Local(hint.Add(errors.New("the former members stay, because it is not known which of them the kube-apiserver on "+s.leftOut[0].Host+" uses"),
			"repair the access to that machine, or delete it from the inventory if it is gone; then run muster apply again"))
	}
	return s.BeforeRemoval(ctx, s.ControlPlane(), r)
}

// BeforeRemoval is kube.Plane.BeforeRemoval with the leases in the store.
func (s *State) BeforeRemoval(ctx context.Context, plane kube.Plane, r kube.Removal) error {
	r.Registered = s.roller().registered
	return plane.BeforeRemoval(ctx, r)
}

// registered returns the addresses of the kube-apiservers that have renewed their lease in the last seconds.
func (s roller) registered(ctx context.Context) (addresses []string, err error) {
	c, err := s.Members.Converse()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	err = c.Until(ctx, "look for kube-apiservers in the store", func(ctx context.Context) error {
		views := c.AskAll(ctx).Views
		serving := s.Only(func(h *engine.Host) bool { return views[h.Name].Leader != 0 && !views[h.Name].Learner })
		if len(serving) == 0 {
			return errors.New("no member answers")
		}
		client, err := c.ClientOf(serving[0])
		if err != nil {
			return err
		}
		leases, err := client.Get(ctx, "/registry/masterleases/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
		if err != nil {
			return fmt.Errorf("%s: %w", serving[0].Name, err)
		}
		for _, lease := range leases.Kvs {
			addresses = append(addresses, path.Base(string(lease.Key)))
		}
		return nil
	})
	return addresses, err
}

// beforeRestart prepares the kube-apiservers if a member gets another client URL.
func (s roller) beforeRestart(ctx context.Context, h *engine.Host) error {
	if s.Plan == nil || h.Serving.ClientURL == h.Want.Member.ClientURL {
		return nil
	}
	return s.ControlPlane().BeforeNewAddress(ctx, evidence.HostAt(h.Name, h.Serving.ClientURL), s.Plan.Changes)
}
