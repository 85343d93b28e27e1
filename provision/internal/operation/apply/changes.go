package apply

import (
	"context"
	"errors"
	"path"
	"slices"

	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/kube"
	"muster/provision/plan"
)

func (a *Run) lock(ctx context.Context) error {
	a.s.Observer.ConnectMembers(ctx)
	return a.s.Lock(ctx)
}

// show shows the plan that is carried out, and notes what there is before the first change.
func (a *Run) show(ctx context.Context) error {
	s, p := a.s, a.s.Approval.Plan
	if !p.Empty() {
		a.kubernetes = s.Kubernetes.ControlPlane().Service(ctx)
	}
	hasIDs := slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool { return !lacksIDs(h) })
	a.creates = len(s.Kubernetes.ControlPlane().Members.Leaving) == 0 && !hasIDs
	if a.o.Show != nil {
		a.o.Show(p)
	}
	return nil
}

func (a *Run) makeCertificates(ctx context.Context) error {
	if err := a.s.Certificates.Share(ctx); err != nil {
		return err
	}
	return a.s.Certificates.Make(ctx)
}

func (a *Run) saveKubernetesKeys(ctx context.Context) error {
	err := a.s.Kubernetes.ControlPlane().SaveKeys(ctx, a.s.Approval.Plan.Changes)
	if errors.Is(err, kube.ErrKeysLocked) {
		a.s.Omissions.UnsavedKeys = err
		return ctx.Err()
	}
	return err
}

func (a *Run) start(ctx context.Context) error {
	// A change of the server, or a recovery, that was killed before its switch may have left writes blocked.
	a.s.Members.Ready.Blocked = collector.TargetOf(a.s.Run).Phase().Phase == phase.Preparing
	return a.s.Roller.StartMembers(ctx)
}

func (a *Run) awaitReady(ctx context.Context) error {
	if err := a.s.Members.AwaitReady(ctx); err != nil || !a.s.Members.Ready.Blocked {
		return err
	}
	return shared.LiftSeal(ctx, a.s.Members)
}

// deliverBeforeRestarts gives the kube-apiservers their files before they have to connect again. While
// the members get other CAs, only a missing file is worth the risk that they refuse a new one.
func (a *Run) deliverBeforeRestarts(ctx context.Context) error {
	s := a.s
	var exists, changesCA, lacksFile bool
	for _, h := range s.Hosts {
		exists = exists || h.Facts.Record.ClusterID != ""
		changesCA = changesCA || slices.ContainsFunc(h.Planned, func(c plan.Change) bool { return path.Base(c.Name) == "ca.crt" })
	}
	if err := s.On(s.Hosts, func(h *engine.Host) error { return deliverToNode(ctx, h, changesCA) }); err != nil {
		return err
	}
	due := false
	for _, machine := range s.APIServers {
		due = due || len(machine.Planned) > 0
		lacksFile = lacksFile || slices.ContainsFunc(machine.Planned, func(c plan.Change) bool { return c.Action == plan.Create })
	}
	if !exists || !due || (changesCA && !lacksFile) {
		return nil
	}
	return apiserver.Deliver(s.Run, s.PKI)(ctx)
}

// deliverToNode writes the files of a stacked kube-apiserver, which would otherwise wait for the restart of its member.
func deliverToNode(ctx context.Context, h *engine.Host, changesCA bool) error {
	isMissing := func(c plan.Change) bool { return kube.IsDelivery(c) && c.Action == plan.Create }
	if changesCA && !slices.ContainsFunc(h.Planned, isMissing) {
		return nil
	}
	later := slices.DeleteFunc(slices.Clone(h.Planned), kube.IsDelivery)
	h.Planned = slices.DeleteFunc(slices.Clone(h.Planned), func(c plan.Change) bool { return !kube.IsDelivery(c) })
	err := install.Files(ctx, h)
	h.Planned = append(h.Planned, later...)
	return err
}
