package converge

import (
	"context"
	"slices"

	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/plan"
)

// planKubeadm returns the change of kubeadm's configuration. Kubernetes may be down for the reason
// that apply repairs, so a silent API is only a warning. A replacement changes only members,
// and with a host left out the members may not be those of the inventory yet.
func (s *Planner) planKubeadm(ctx context.Context) []plan.Change {
	if len(s.Replaces) > 0 || s.members.KeepOthers {
		return nil
	}
	change, err := kube.KubeadmOf(s.Run).Compare(ctx)
	if err != nil {
		s.Report(engine.Warning, "plan", "", "kubeadm's configuration was not checked: "+err.Error()+"; run muster plan again when Kubernetes answers")
	}
	if change == nil {
		return nil
	}
	return []plan.Change{{Action: plan.Update, Kind: plan.ConfigMap, Name: kube.KubeadmConfigMap, Details: []string{change.Detail}}}
}

// planOldData plans the retirement of an old unit, and of old data, with which etcd could start.
func (s *Planner) planOldData(ctx context.Context, h *engine.Host) error {
	if len(s.Replaces) > 0 {
		return nil
	}
	problem, err := oldetcd.OldUnitProblem(ctx, h)
	if err != nil {
		return err
	}
	if problem != "" {
		h.Planned = append(h.Planned, plan.Change{
			Host: h.Name, Task: plan.RetireOldData, Action: plan.Update, Kind: plan.Unit, Name: h.Facts.Adoption.Unit,
			Details: []string{"disables it and keeps it from starting: " + problem},
		})
	}
	usable, err := oldetcd.OldDataUsable(ctx, h)
	if usable {
		h.Planned = append(h.Planned, plan.Change{
			Host: h.Name, Task: plan.RetireOldData, Action: plan.Update, Kind: plan.Directory, Name: h.Facts.Adoption.DataDir,
			Details: []string{"keeps etcd from starting with its data from before the adoption"},
		})
	}
	return err
}

// ExcludeOldInstaller makes the planned changes that keep kubeadm, or another installer, from
// starting its own etcd.
func (s *Installer) ExcludeOldInstaller(ctx context.Context) error {
	due := s.Only(func(h *engine.Host) bool { return len(h.Take(plan.RetireOldData)) > 0 })
	if err := s.On(due, func(h *engine.Host) error { return oldetcd.Retire(ctx, h) }); err != nil {
		return err
	}
	if !slices.ContainsFunc(s.approval.Plan.Changes, func(c plan.Change) bool { return c.Kind == plan.ConfigMap }) {
		return nil
	}
	if err := kube.KubeadmOf(s.Run).Update(ctx, kube.Patience(s.members.Ready.Timeout)); err != nil {
		return hint.Add(err, "the members are healthy; run muster apply again when Kubernetes answers, and before kubeadm upgrade or kubeadm join")
	}
	return nil
}
