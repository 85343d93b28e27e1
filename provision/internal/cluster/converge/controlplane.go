package converge

import (
	"context"
	"errors"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/pki"
	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/membership"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// Kubernetes keeps the kube-apiservers working while the members change.
type Kubernetes struct {
	*engine.Run
	pki       *pki.Store
	members   *membership.Cluster
	copy      *Copy
	risks     *Risks
	observer  *Observer
	omissions *Omissions
	approval  *Approval

	// OutdatedLists say how a person corrects the kube-apiservers that the run has left with other members.
	OutdatedLists []string

	succession collector.Succession // the members that the plan takes away
}

// ControlPlane returns the components of Kubernetes that depend on the cluster.
func (s *Kubernetes) ControlPlane() kube.Plane {
	members := s.succession
	members.Staying = s.Cluster.Hosts
	return kube.Plane{
		Run: s.Run, Owner: collector.ControlPlane{Cluster: s.Cluster, PKI: s.pki, IsCopy: s.copy.Is}, Members: members,
		Patience: kube.Patience(s.members.Ready.Timeout), LeftOut: s.omissions.unreadCallers, ReadStore: s.readStoreUse,
	}
}

// planControlPlane leaves restarts to an apply of the main cluster that reaches all machines.
func (s *Kubernetes) planControlPlane(ctx context.Context, changes []plan.Change) []plan.Change {
	s.succession = collector.Succession{WasAlone: len(s.observer.Roster.Members) == 1}
	for _, l := range s.observer.Roster.Members {
		for _, url := range l.ClientURLs {
			if !l.Ignored && !slices.ContainsFunc(s.Cluster.Hosts, func(h inventory.Host) bool { return h.ClientURL() == url }) {
				s.succession.Leaving = append(s.succession.Leaving, collector.HostAt(l.Name, url))
			}
		}
	}
	if s.members.KeepOthers && len(s.succession.Leaving) == 0 { // the members may not be those of the inventory yet
		return nil
	}
	return s.ControlPlane().PlanAPIServers(ctx, changes, len(s.Replaces)+len(s.omissions.leftOut)+len(s.Cluster.Resources()) == 0)
}

// beforeRemoval prepares the kube-apiservers for the removal of all members that the inventory lacks.
func (s *Kubernetes) beforeRemoval(ctx context.Context) error {
	r := kube.Removal{Changes: s.approval.Plan.Changes}
	for _, h := range s.succession.Leaving {
		if !slices.Contains(engine.Names(s.Hosts), h.Name) {
			r.Members, r.MayMove = append(r.Members, h), true
		}
	}
	return s.BeforeRemoval(ctx, s.ControlPlane(), r)
}

// BeforeRemoval is kube.Plane.BeforeRemoval.
func (s *Kubernetes) BeforeRemoval(ctx context.Context, plane kube.Plane, r kube.Removal) error {
	return plane.BeforeRemoval(ctx, r)
}

func (s *Kubernetes) readStoreUse(ctx context.Context, query collector.LeaseQuery) collector.Reading[diagnosis.StoreUse] {
	return query.Read(ctx, func(key string, options ...clientv3.OpOption) (got *clientv3.GetResponse, err error) {
		c, err := s.members.NewClients()
		if err != nil {
			return nil, err
		}
		defer c.Close()
		err = c.Until(ctx, "look for kube-apiservers in the database", func(ctx context.Context) error {
			views := c.AskAll(ctx).Views
			serving := s.Only(func(h *engine.Host) bool { return views[h.Name].Leader != 0 && !views[h.Name].Learner })
			if len(serving) == 0 {
				return errors.New("no member answers")
			}
			client, err := c.ClientOf(serving[0])
			if err == nil {
				got, err = client.Get(ctx, key, options...)
			}
			return err
		})
		return got, err
	})
}

// restartOf describes the restart of a member. The plan has stated an unavoidable pause, so its confirmation accepts that.
func (s *Kubernetes) restartOf(ctx context.Context, h *engine.Host) kube.Outage {
	o := kube.Outage{Member: h.Name, Voters: len(s.observer.Roster.Members), Accept: func(refusal *diagnosis.Refusal) error {
		if refusal.Harm != diagnosis.Pause {
			return s.risks.Permit(ctx, refusal)
		}
		h.Warn(refusal.Cause)
		return nil
	}}
	files := []string{desired.KubernetesCA, desired.KubernetesCert, desired.KubernetesKey}
	if slices.ContainsFunc(h.Planned, func(c plan.Change) bool { return slices.Contains(files, c.Name) }) {
		o.Repaired = h.Name
	}
	return o
}

// beforeRestart returns when the kube-apiservers are prepared for the restart of a member that works.
func (s *Kubernetes) beforeRestart(ctx context.Context, h *engine.Host) error {
	switch {
	case s.approval.Plan == nil:
		return nil
	case h.Serving.ClientURL != h.Want.Member.ClientURL:
		return s.ControlPlane().BeforeNewAddress(ctx, collector.HostAt(h.Name, h.Serving.ClientURL), s.approval.Plan.Changes)
	}
	_, err := s.ControlPlane().BeforeOutage(ctx, s.restartOf(ctx, h))
	return err
}

// UpdateControlPlane makes the planned changes of the kube-apiservers, and waits for those beside a replaced stacked member.
func (s *Kubernetes) UpdateControlPlane(ctx context.Context) error {
	plane := s.ControlPlane()
	left, err := plane.Follow(ctx, s.approval.Plan.Changes)
	if err != nil {
		return err
	}
	for _, l := range left {
		s.OutdatedLists = append(s.OutdatedLists, l.Fix)
		if l.Fails && len(s.Replaces) == 0 { // a replacement has done its job, and heal must go on
			s.omissions.postpone(l.Machine, hint.Add(errors.New("its kube-apiserver has other members than the cluster"), l.Fix))
		}
	}
	if err := plane.RestartPlanned(ctx, s.approval.Plan.Changes); err != nil || s.Cluster.Topology != inventory.Stacked {
		return err
	}
	plane.Patience = s.members.Ready.Timeout // it only has to connect again
	return plane.AwaitOn(ctx, s.Replaces)
}
