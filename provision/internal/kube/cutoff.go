package kube

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/internal/evidence"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// balancerTries is the number of connections that show which members are behind an address.
const balancerTries = 12

// Removal describes members that work, and are about to be removed.
type Removal struct {
	Members []inventory.Host
	// Moves reports that no member stays which the cluster had before. A load balancer then has to be changed.
	Moves bool
	// Registered returns the addresses of the kube-apiservers that have a lease in the store.
	Registered func(context.Context) ([]string, error)
	// Changes are those of PlanLists.
	Changes []plan.Change
}

// CheckRemoval returns an error if a kube-apiserver would be left without a member, although the changes are made.
func (p Plane) CheckRemoval(ctx context.Context, r Removal) error {
	all, _ := p.callers(ctx)
	return p.refuseCutOff(ctx, slices.DeleteFunc(all, func(c caller) bool { return c.isPlanned(r.Changes) }), r)
}

// BeforeRemoval gives the running kube-apiservers their planned lists, and returns an error if one would
// be left without a member.
func (p Plane) BeforeRemoval(ctx context.Context, r Removal) error {
	following.Lock()
	defer following.Unlock()
	all, unread := p.callers(ctx)
	if len(unread) > 0 && r.Moves {
		return engine.Local(hint.Add(fmt.Errorf("the former members stay, because it is not known which of them the kube-apiserver on %s uses: %w", unread[0].Host, unread[0].Err), hintUnread))
	}
	p.warnUnread(unread)
	follows := func(c caller) bool { return c.PID != "" && c.isPlanned(r.Changes) }
	if err := p.rewriteAll(ctx, all, follows); err != nil {
		return err
	}
	if err := p.refuseCutOff(ctx, slices.DeleteFunc(slices.Clone(all), follows), r); err != nil {
		return err
	}
	if err := p.requireOneLeft(ctx, all, unread, r); err != nil {
		return err
	}
	for _, c := range all {
		if p.retires(c) && c.PID != "" {
			c.host.Warn("the kube-apiserver of this node loses its member; take the node out of the load balancer and out of Kubernetes")
		}
	}
	return nil
}

const hintUnread = "repair the access to that machine, or delete it from the inventory if it is gone; then run the same command again"

// requireOneLeft refuses to remove members if all kube-apiservers may go with them. Those on machines that
// have left the inventory cannot be read, but have a lease in the store.
func (p Plane) requireOneLeft(ctx context.Context, all []caller, unread engine.Errors, r Removal) error {
	stacked := p.Run.Cluster.Topology == inventory.Stacked
	staying := slices.DeleteFunc(slices.Clone(all), p.retires)
	if !stacked && !r.Moves || len(p.Run.Cluster.Resources()) > 0 || slices.ContainsFunc(staying, func(c caller) bool { return c.open }) {
		return nil
	}
	leaves := func(e *engine.Error) bool {
		return stacked && slices.ContainsFunc(r.Members, func(m inventory.Host) bool { return m.Name == e.Host })
	}
	mayLoseOne := slices.ContainsFunc(unread, leaves) || slices.ContainsFunc(all, func(c caller) bool { return p.retires(c) && c.PID != "" })
	if unread = slices.DeleteFunc(slices.Clone(unread), leaves); len(unread) > 0 && !mayLoseOne {
		return nil // the operator has been warned about the unreadable machines
	}
	registered, err := r.Registered(ctx)
	if err != nil || len(registered) == 0 {
		return err
	}
	if len(staying) > 0 {
		return p.await(ctx, staying[0].component, "")
	}
	if len(unread) > 0 {
		return engine.Local(hint.Add(fmt.Errorf("the removal of %s could stop Kubernetes: it is not known whether another kube-apiserver works on %s: %w",
			namesOf(r.Members), unread[0].Host, unread[0].Err), hintUnread))
	}
	fix := "list their machines under kubernetes.apiservers, and run the same command again"
	if !stacked {
		fix += "; if muster cannot see them, keep the former members in the inventory, run muster apply, give the kube-apiservers the new members, and only then delete the former ones"
	} else {
		fix = "keep the former nodes in the inventory, start the control plane of another node with muster kubeadm join NODE, and retire each former one with muster kubeadm reset NODE; if the kube-apiservers run elsewhere, " + fix
	}
	return engine.Local(hint.Add(fmt.Errorf("the removal of %s could stop Kubernetes: it has a kube-apiserver at %s, and none on a machine that stays in the inventory",
		namesOf(r.Members), strings.Join(registered, ", ")), fix))
}

func namesOf(members []inventory.Host) string {
	var names []string
	for _, m := range members {
		names = append(names, m.Name)
	}
	return strings.Join(names, ", ")
}

func (p Plane) refuseCutOff(ctx context.Context, all []caller, r Removal) error {
	var who, fixes []string
	for _, c := range all {
		at := p.cutOff(ctx, c, r.Members, r.Moves)
		if at < 0 || p.retires(c) {
			continue
		}
		who = append(who, c.host.Name)
		if l := c.stores.Lists[at]; l.Outdated() {
			fixes = append(fixes, c.stores.Instruction())
		} else {
			fixes = append(fixes, fmt.Sprintf("make %s lead to the members that stay, or %s", strings.Join(l.URLs(), ","), c.stores.WithMembers(at, p.Members).Instruction()))
		}
	}
	return cutOffError(who, "the removal of "+namesOf(r.Members), fixes)
}

func cutOffError(machines []string, step string, fixes []string) error {
	if len(machines) == 0 {
		return nil
	}
	fix := strings.Join(fixes, "; when that one is ready, ") + "; then run the same command again"
	return engine.Local(hint.Add(fmt.Errorf("stopped before %s: the kube-apiserver on %s would reach no member", step, strings.Join(machines, ", ")), fix))
}

// BeforeNewAddress prepares the kube-apiservers for the restart of a member that leaves its former address.
// One that reaches no other member gets its new list, with that address in it if no new one answers yet.
func (p Plane) BeforeNewAddress(ctx context.Context, former inventory.Host, changes []plan.Change) error {
	following.Lock()
	defer following.Unlock()
	all, unread := p.callers(ctx)
	p.warnUnread(unread)
	var due []caller
	var who, fixes []string
	for _, c := range all {
		at := p.cutOff(ctx, c, []inventory.Host{former}, true)
		if at < 0 {
			continue
		}
		l := &c.stores.Lists[at]
		if !c.reachesAny(ctx, l.Want) || !l.Outdated() {
			if !l.Outdated() { // a load balancer
				c.stores = c.stores.WithMembers(at, p.Members)
				l = &c.stores.Lists[at]
			}
			lacking := slices.DeleteFunc(slices.Clone(l.Want), func(url string) bool { return slices.Contains(l.URLs(), url) })
			if len(lacking) == 0 { // it has the new addresses already
				continue
			}
			l.Want = append(l.URLs(), lacking...)
		}
		if c.isPlanned(changes) {
			due = append(due, c)
		} else {
			who, fixes = append(who, c.host.Name), append(fixes, c.stores.Instruction())
		}
	}
	if err := cutOffError(who, "the new address of "+former.Name, fixes); err != nil {
		return err
	}
	return p.rewriteAll(ctx, due, func(caller) bool { return true })
}

// cutOff returns the index of a list in which a running kube-apiserver reaches only members that are
// about to go, or -1.
func (p Plane) cutOff(ctx context.Context, c caller, going []inventory.Host, strict bool) int {
	if c.PID == "" {
		return -1
	}
	return slices.IndexFunc(c.stores.Lists, func(l evidence.StoreList) bool {
		loses := false
		for _, s := range l.Have {
			if s.Role == evidence.FormerMember {
				continue
			}
			goes := slices.ContainsFunc(going, func(h inventory.Host) bool {
				return s.Role == evidence.LeavingMember && h.ClientURL() == s.Member.ClientURL()
			})
			switch accepts, known := s.Try(ctx, c.host.Remote); {
			case !known: // the connection that the kube-apiserver has open may still work
				loses = loses || goes && p.certificateOf(ctx, c, s.Member) != nil || strict && s.Role == evidence.OtherStore && l.IsFor(p.Run.Cluster)
			case !accepts:
			case goes || s.Role == evidence.OtherStore && p.leadsOnlyTo(ctx, c, s, going, strict):
				loses = true
			case s.Role != evidence.StayingMember && s.Misnamed(ctx, c.host.Remote):
			default:
				return false
			}
		}
		return loses
	})
}

// certificateOf returns the certificate of a member, or nil if it answers no machine. A firewall may let
// the machine of a kube-apiserver reach only a load balancer.
func (p Plane) certificateOf(ctx context.Context, c caller, member inventory.Host) *x509.Certificate {
	others := p.Run.Only(func(h *engine.Host) bool { return h != c.host && h.Remote != nil })
	for _, from := range append(others[:min(2, len(others))], c.host) {
		if cert, err := evidence.CertificateAt(ctx, from.Remote, evidence.Store{URL: member.ClientURL()}.Address()); err == nil {
			return cert
		}
	}
	return nil
}

// leadsOnlyTo reports whether only members that are about to go answer at an address that muster does not know. A
// load balancer may prefer one member and have others. So that counts only if strict is set, or if the certificate
// of a member that stays is not valid for the address.
func (p Plane) leadsOnlyTo(ctx context.Context, c caller, s evidence.Store, going []inventory.Host, strict bool) bool {
	var theirs []*x509.Certificate
	for _, h := range going {
		if cert := p.certificateOf(ctx, c, h); cert != nil {
			theirs = append(theirs, cert)
		}
	}
	seen := false
	for range balancerTries {
		cert, err := evidence.CertificateAt(ctx, c.host.Remote, s.Address())
		if err == nil && !slices.ContainsFunc(theirs, cert.Equal) {
			return false
		}
		seen = seen || err == nil
	}
	address, err := url.Parse(s.URL)
	if !seen || strict || err != nil {
		return seen
	}
	return !slices.ContainsFunc(p.Members.Staying, func(h inventory.Host) bool {
		cert := p.certificateOf(ctx, c, h)
		return cert == nil || cert.VerifyHostname(address.Hostname()) == nil
	})
}
