package kube

import (
	"context"
	"errors"
	"slices"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// Outage is the absence of a member, of a machine, or of both, for a while.
type Outage struct {
	Member, Machine string
	Voters          int
	// Repaired is a machine whose kube-apiserver gets its files before the outage.
	Repaired string
	// Accept is asked about a refusal that has a harm. It returns nil to go on.
	Accept func(*diagnosis.Refusal) error
}

func (p Plane) interruption(o Outage) harm {
	const fragile = 2
	h := harm{Operation: diagnosis.Operation{Action: diagnosis.Interrupt, Machine: o.Machine}}
	for _, m := range p.Run.Cluster.Hosts {
		if m.Name == o.Member {
			h.Names, h.going, h.StorePauses = []string{m.Name}, []inventory.Host{m}, o.Voters <= fragile
		}
	}
	h.amend = func(c *caller, s *diagnosis.KubeServer) {
		if c.host.Name == o.Repaired {
			s.Obstacle = ""
		}
	}
	return h
}

// WarnOfPause tells the operator that an outage would pause Kubernetes. It returns that refusal, or nil. A plan only lists it.
func (p Plane) WarnOfPause(ctx context.Context, o Outage) error {
	_, err := p.judge(ctx, p.interruption(o))
	var refusal *diagnosis.Refusal
	if !errors.As(err, &refusal) || refusal.Harm == "" {
		return nil
	}
	if diagnosis.Verb(p.Run.Operation) != diagnosis.Plan {
		p.Run.Report(engine.Warning, "plan", "", refusal.Cause+"; to avoid that, "+refusal.Fix)
	}
	return refusal
}

// BeforeOutage returns when Kubernetes can do without a member or a machine, or the operator has accepted the pause.
func (p Plane) BeforeOutage(ctx context.Context, o Outage) (Working, error) {
	s, err := p.guard(ctx, p.interruption(o))
	var refusal *diagnosis.Refusal
	if errors.As(err, &refusal) && refusal.Harm != "" {
		err = o.Accept(refusal)
	}
	w := Working{plane: p}
	for _, c := range s.callers {
		if !c.health.Absent() {
			w.servers = append(w.servers, c.component)
		}
	}
	for _, h := range Machines(p.Run) {
		if h.Name == o.Machine && h.Remote != nil && err == nil {
			w.notePods(ctx, h)
		}
	}
	return w, err
}

// AwaitOn waits for the kube-apiservers of some machines.
func (p Plane) AwaitOn(ctx context.Context, names []string) error {
	servers, _, err := p.read(ctx, slices.DeleteFunc(Machines(p.Run), func(h *engine.Host) bool { return !slices.Contains(names, h.Name) }))
	if err != nil {
		return err
	}
	return Working{plane: p, servers: servers}.Await(ctx)
}

// Unserved returns the names of the machines on which no kube-apiserver is known to work.
func (p Plane) Unserved(ctx context.Context) []string {
	names := engine.Names(Machines(p.Run))
	servers, _, _ := p.read(ctx, Machines(p.Run)) // a machine that cannot be read stays in the list
	for _, c := range servers {
		if c.Health(ctx, c.host.Remote).Present() {
			names = slices.DeleteFunc(names, func(name string) bool { return name == c.host.Name })
		}
	}
	return names
}

// IsDelivery reports a change of a stacked node that its kube-apiserver needs, and that cannot disturb its member.
// They share the file of the CA.
func IsDelivery(c plan.Change) bool {
	return c.Name == desired.KubernetesCert || c.Name == desired.KubernetesKey || (c.Name == desired.KubernetesCA && c.Action == plan.Create)
}
