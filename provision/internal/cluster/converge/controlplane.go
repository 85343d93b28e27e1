package converge

import (
	"context"
	"errors"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/step/kube"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// ControlPlane returns the components of Kubernetes that depend on the cluster.
func (s *State) ControlPlane() kube.Plane {
	members := s.succession
	members.Staying = s.Cluster.Hosts
	return kube.Plane{
		Run: s.Run, Owner: collector.ControlPlane{Cluster: s.Cluster, PKI: s.PKI, IsCopy: s.Copy.Is}, Members: members,
		Patience: kube.Patience(s.Members.Ready.Timeout), LeftOut: s.unreadCallers, ReadStore: s.roller().readStoreUse,
	}
}

// planControlPlane leaves restarts to an apply of the main cluster that reaches all machines.
func (s planner) planControlPlane(ctx context.Context, changes []plan.Change) []plan.Change {
	s.succession = collector.Succession{WasAlone: len(s.Roster.Members) == 1}
	for _, l := range s.Roster.Members {
		for _, url := range l.ClientURLs {
			if !l.Ignored && !slices.ContainsFunc(s.Cluster.Hosts, func(h inventory.Host) bool { return h.ClientURL() == url }) {
				s.succession.Leaving = append(s.succession.Leaving, collector.HostAt(l.Name, url))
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
	r := kube.Removal{Changes: s.Plan.Changes}
	for _, h := range s.succession.Leaving {
		if !slices.Contains(engine.Names(s.Hosts), h.Name) {
			r.Members, r.MayMove = append(r.Members, h), true
		}
	}
	return s.BeforeRemoval(ctx, s.ControlPlane(), r)
}

// BeforeRemoval is kube.Plane.BeforeRemoval.
func (s *State) BeforeRemoval(ctx context.Context, plane kube.Plane, r kube.Removal) error {
	return plane.BeforeRemoval(ctx, r)
}

func (s roller) readStoreUse(ctx context.Context, query collector.LeaseQuery) collector.Reading[diagnosis.StoreUse] {
	return query.Read(ctx, func(key string, options ...clientv3.OpOption) (got *clientv3.GetResponse, err error) {
		c, err := s.Members.NewClients()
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
func (s roller) restartOf(ctx context.Context, h *engine.Host) kube.Outage {
	o := kube.Outage{Member: h.Name, Voters: len(s.Roster.Members), Accept: func(refusal *diagnosis.Refusal) error {
		if refusal.Harm != diagnosis.Pause {
			return s.Permit(ctx, refusal)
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

// judgeRestarts foresees the clients that the planned restarts lock out, and the first restart that would pause Kubernetes.
func (s planner) judgeRestarts(ctx context.Context) {
	restarted := s.Only(func(h *engine.Host) bool { return h.Role == engine.Rolls || s.moves(h) })
	if len(restarted) > 0 {
		s.foresee(diagnosis.Allow(diagnosis.Operation{Action: diagnosis.Disconnect}, s.observation()))
	}
	for _, h := range restarted {
		if h.Serving.ClientURL != h.Want.Member.ClientURL {
			continue
		}
		if refusal := s.ControlPlane().WarnOfPause(ctx, s.roller().restartOf(ctx, h)); refusal != nil {
			s.foresee(refusal)
			return
		}
	}
}

// beforeRestart returns when the kube-apiservers are prepared for the restart of a member that works.
func (s roller) beforeRestart(ctx context.Context, h *engine.Host) error {
	switch {
	case s.Plan == nil:
		return nil
	case h.Serving.ClientURL != h.Want.Member.ClientURL:
		return s.ControlPlane().BeforeNewAddress(ctx, collector.HostAt(h.Name, h.Serving.ClientURL), s.Plan.Changes)
	}
	_, err := s.ControlPlane().BeforeOutage(ctx, s.restartOf(ctx, h))
	return err
}

// UpdateControlPlane makes the planned changes of the kube-apiservers, and waits for those beside a replaced stacked member.
func (s *State) UpdateControlPlane(ctx context.Context) error {
	plane := s.ControlPlane()
	left, err := plane.Follow(ctx, s.Plan.Changes)
	if err != nil {
		return err
	}
	for _, l := range left {
		s.OutdatedLists = append(s.OutdatedLists, l.Fix)
		if l.Fails && len(s.Replaces) == 0 { // a replacement has done its job, and heal must go on
			s.planner().postpone(l.Machine, hint.Add(errors.New("its kube-apiserver has other members than the cluster"), l.Fix))
		}
	}
	if err := plane.RestartPlanned(ctx, s.Plan.Changes); err != nil || s.Cluster.Topology != inventory.Stacked {
		return err
	}
	plane.Patience = s.Members.Ready.Timeout // it only has to connect again
	return plane.AwaitOn(ctx, s.Replaces)
}
