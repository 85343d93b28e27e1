package kube

import (
	"context"
	"slices"

	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// Removal describes members that work, and are about to be removed.
type Removal struct {
	Members []inventory.Host
	// MayMove reports that the inventory lacks the members, as it does in a move of the whole cluster.
	MayMove bool
	// Changes are those of PlanLists.
	Changes []plan.Change
}

func (p Plane) removal(r Removal) harm {
	h := harm{Operation: diagnosis.Operation{Action: diagnosis.Remove}, going: r.Members}
	for _, m := range r.Members {
		h.Names = append(h.Names, m.Name)
	}
	if r.MayMove {
		h.ledger = collector.Remembered(p.Run.Cluster)
	}
	return h
}

// CheckRemoval returns an error if the removal could harm Kubernetes, although the changes are made.
func (p Plane) CheckRemoval(ctx context.Context, r Removal) error {
	h := p.removal(r)
	h.amend = func(c *caller, s *diagnosis.KubeServer) { s.Follows = c.isPlanned(r.Changes) }
	s, err := p.judge(ctx, h)
	if err == nil || slices.ContainsFunc(s.callers, func(c caller) bool { return !c.health.Present() }) {
		return ctx.Err() // BeforeRemoval waits for a kube-apiserver that is not ready, and decides then
	}
	return engine.Local(err)
}

// BeforeRemoval gives the running kube-apiservers their planned lists, and returns an error if the removal
// could harm Kubernetes all the same.
func (p Plane) BeforeRemoval(ctx context.Context, r Removal) error {
	following.Lock()
	defer following.Unlock()
	all, _ := p.callers(ctx) // the guard reads the machines again
	if err := p.rewriteAll(ctx, all, func(c caller) bool { return c.PID != "" && c.isPlanned(r.Changes) }); err != nil {
		return err
	}
	_, err := p.guard(ctx, p.removal(r))
	return err
}

// BeforeNewAddress prepares the kube-apiservers for the restart of a member that leaves its former address.
// One that reaches no other member gets its new list, with that address in it if no new one answers yet.
func (p Plane) BeforeNewAddress(ctx context.Context, former inventory.Host, changes []plan.Change) error {
	following.Lock()
	defer following.Unlock()
	h := harm{Operation: diagnosis.Operation{Action: diagnosis.Readdress, Names: []string{former.Name}}, going: []inventory.Host{former}}
	h.amend = func(c *caller, s *diagnosis.KubeServer) {
		if at := s.CutOff(true); at >= 0 {
			c.due = p.bridge(ctx, c, at)
			s.Follows, s.Lists[at].Fix = !c.due || c.isPlanned(changes), c.stores.Instruction()
		}
	}
	s, err := p.guard(ctx, h)
	if err != nil {
		return err
	}
	for _, ready := range []bool{false, true} {
		due := slices.DeleteFunc(slices.Clone(s.callers), func(c caller) bool { return !c.due || c.open != ready })
		if err := p.rewriteAll(ctx, due, func(caller) bool { return true }); err != nil {
			return err
		}
	}
	return nil
}

// bridge chooses a list that works before and after a new address. It returns false if the kube-apiserver has one.
func (p Plane) bridge(ctx context.Context, c *caller, list int) bool {
	if !c.stores.Lists[list].Outdated() { // a load balancer
		c.stores = c.stores.WithMembers(list, p.Members)
	} else if c.reachesAny(ctx, c.stores.Lists[list].Want) {
		return true
	}
	l := &c.stores.Lists[list]
	lacking := slices.DeleteFunc(slices.Clone(l.Want), func(url string) bool { return slices.Contains(l.URLs(), url) })
	l.Want = append(l.URLs(), lacking...)
	return len(lacking) > 0
}
