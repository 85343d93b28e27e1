package apply

import (
	"context"
	"errors"
	"slices"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
	"muster/provision/plan"
)

// unformed returns the hosts with the data of a first apply whose members have never had a leader, if the inventory
// has other members since. Only a leader can change the members, so that cluster could never form.
func unformed(ctx context.Context, s *converge.State) []*engine.Host {
	begun := s.Only(func(h *engine.Host) bool { return h.Facts.Data == actual.DataFilled })
	differs := slices.ContainsFunc(begun, func(h *engine.Host) bool {
		installed, known := planning.BootstrapOf(h.Facts.Files[h.Unit().Path].Text)
		return known && installed.State == "new" && installed.InitialCluster != desired.Founding(s.Cluster).InitialCluster
	})
	used := slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool {
		record := h.Facts.Record
		ours := record.Cluster == s.Cluster.Name && record.Member == h.Name
		return record.ClusterID != "" || h.Facts.Restoring != (actual.Restoring{}) ||
			h.Facts.Adoption.Begun() || slices.Contains(begun, h) && !ours
	})
	if !differs || used || len(s.Absent)+len(s.Replaces) > 0 {
		return nil
	}
	op := diagnosis.Operation{Action: diagnosis.Clear, Names: engine.Names(begun)}
	if err := diagnosis.Allow(op, s.Observer.ReadInitialMembers(ctx, op.Names)); err != nil {
		s.Log.Debug("the cluster is not known to be unformed", "error", err)
		return nil
	}
	return begun
}

func planClearing(s *converge.State, hosts []*engine.Host) *plan.Plan {
	p := &plan.Plan{Cluster: s.Cluster.Name, Hosts: engine.Names(s.Hosts)}
	for _, h := range hosts {
		p.Changes = append(p.Changes, plan.Change{
			Host: h.Name, Action: plan.Update, Kind: plan.Directory, Name: h.Want.Member.DataDir, Task: plan.MoveDataAside,
			Details: []string{
				"the member stops, and its data is renamed and kept: it has never had a leader, and has other addresses than the inventory",
			},
		})
	}
	p.Changes = append(p.Changes, plan.Change{
		Action: plan.Note, Kind: plan.Member, Name: s.Cluster.Name, Details: []string{"a second plan then creates the cluster"},
	})
	return p
}

// clearUnformed clears the hosts of a cluster that has never formed.
func clearUnformed(o Options, s *converge.State) func(context.Context) error {
	return func(ctx context.Context) error {
		hosts := unformed(ctx, s)
		if len(hosts) == 0 {
			return nil
		}
		p := planClearing(s, hosts)
		if o.Approved != "" && o.Approved != p.Fingerprint() {
			return nil // the comparison of the plans refuses
		}
		if o.Confirm != nil {
			s.Approval.Plan = p
			if err := s.Approval.Approve(o.Confirm)(ctx); err != nil {
				return err
			}
			read := func(h *engine.Host) error { return converge.ReadFacts(ctx, h) }
			if err := errors.Join(s.Lock(ctx), s.On(s.Hosts, read)); err != nil {
				return err
			}
			hosts = unformed(ctx, s) // the operator may have taken long
		}
		err := s.On(hosts, func(h *engine.Host) error {
			h.Role, h.Planned = engine.Replaced, p.Of(h.Name)
			defer func() { h.Role = engine.Stays }()
			return errors.Join(converge.MakeRoom(ctx, h), converge.ReadFacts(ctx, h))
		})
		if err == nil && o.Approved != "" {
			return engine.Local(hint.Add(errors.New("the hosts are cleared, and the cluster needs a second plan"), "run muster plan"))
		}
		return err
	}
}
