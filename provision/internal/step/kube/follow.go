package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// FollowStep is the name of the steps that give the kube-apiservers the members.
const FollowStep = "kube-apiservers"

// following keeps the runs of sibling clusters from restarting two kube-apiservers at once.
var following sync.Mutex

// caller is a kube-apiserver with its lists of stores.
type caller struct {
	component
	stores collector.Stores
	// health is set by survey.
	health collector.Reading[bool]
	// due reports that it needs its new lists before a member gets a new address.
	due bool
}

// callers returns the kube-apiservers, those that do not work first, and the machines that cannot be read.
func (p Plane) callers(ctx context.Context) (all []caller, unread engine.Errors) {
	servers, _, err := p.read(ctx, Machines(p.Run))
	errors.As(err, &unread)
	return p.withStores(ctx, brokenFirst(ctx, servers), unread)
}

func (p Plane) withStores(ctx context.Context, servers []component, unread engine.Errors) (all []caller, _ engine.Errors) {
	for _, c := range servers {
		stores, err := p.Owner.ReadStores(ctx, c.host.Remote, c.host.Name, c.Component, p.Members)
		if err != nil {
			unread = append(unread, &engine.Error{Host: c.host.Name, Err: err})
		} else {
			all = append(all, caller{component: c, stores: stores})
		}
	}
	return all, unread
}

// retires reports whether a machine is a node of a stacked cluster that leaves with its member.
func (p Plane) retires(m *engine.Host) bool {
	return p.Run.Cluster.Topology == inventory.Stacked && slices.Contains(p.Run.Hosts, m) &&
		!slices.ContainsFunc(p.Members.Staying, func(h inventory.Host) bool { return h.Name == m.Name })
}

// PlanLists returns a change for each kube-apiserver with an outdated list of members. It is a note
// unless muster makes it.
func (p Plane) PlanLists(ctx context.Context) []plan.Change {
	servers, _, _ := p.read(ctx, Machines(p.Run)) // BeforeRemoval reports a machine that cannot be read
	return p.planLists(ctx, servers)
}

func (p Plane) planLists(ctx context.Context, servers []component) (changes []plan.Change) {
	all, unread := p.withStores(ctx, servers, nil)
	p.warnUnread(unread)
	p.confirmBroken(ctx, all)
	for _, c := range all {
		switch m := c.stores.Manifest; {
		case !c.stores.Outdated() || p.retires(c.host):
		case m != nil && !c.stores.Broken:
			changes = append(changes, plan.Change{
				Host: c.host.Name, Action: plan.Update, Kind: plan.Manifest, Name: m.Path, Task: plan.FollowMembers,
				Details: append(c.stores.Details(), "the kube-apiserver restarts"),
			})
		default:
			changes = append(changes, plan.Change{
				Host: c.host.Name, Action: plan.Note, Kind: plan.Service, Name: c.Name, Task: plan.FollowMembers, Details: []string{c.stores.Instruction()},
			})
		}
	}
	return changes
}

// briefFailure is how long a sound kube-apiserver may fail its health check, as during an election on busy machines.
const briefFailure = 20 * time.Second

// confirmBroken clears Broken for the kube-apiservers that become ready soon. Otherwise one failed
// health check would leave a kube-apiserver with its old list.
func (p Plane) confirmBroken(ctx context.Context, all []caller) {
	doubtful := func(c caller) bool { return c.stores.Broken && !p.retires(c.host) }
	if !slices.ContainsFunc(all, doubtful) {
		return
	}
	following.Lock() // the run of a sibling cluster may be restarting the kube-apiserver
	defer following.Unlock()
	deadline := time.Now().Add(min(briefFailure, p.Patience))
	for slices.ContainsFunc(all, doubtful) && time.Now().Before(deadline) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
		}
		for i, c := range all {
			if doubtful(c) {
				err := p.ask(ctx, c.component, "")
				all[i].stores.Broken = err != nil && !errors.Is(err, collector.ErrPrivate)
			}
		}
	}
}

func (p Plane) warnUnread(unread engine.Errors) {
	for _, e := range unread {
		p.Run.Report(engine.Warning, FollowStep, e.Host, fmt.Sprintf("it is not known which members its kube-apiserver uses (%v); run muster apply when it can be read", e.Err))
	}
}

// isPlanned reports whether the changes allow muster to write the manifest of a kube-apiserver.
func (c caller) isPlanned(changes []plan.Change) bool {
	return c.stores.Manifest != nil && slices.ContainsFunc(changes, func(change plan.Change) bool {
		return change.Task == plan.FollowMembers && change.Action == plan.Update && change.Host == c.host.Name && change.Name == c.stores.Manifest.Path
	})
}

// OutdatedList is a kube-apiserver that an operation leaves with other members than the cluster has.
type OutdatedList struct {
	Machine, Fix string
	// Fails is false for a list that only lacks new members, and that only a person can change.
	Fails bool
}

// Follow makes the changes of PlanLists that are left, one at a time, and tells the operator of the others.
func (p Plane) Follow(ctx context.Context, changes []plan.Change) (left []OutdatedList, err error) {
	if !slices.ContainsFunc(changes, func(c plan.Change) bool { return c.Task == plan.FollowMembers }) {
		return nil, nil
	}
	following.Lock()
	defer following.Unlock()
	all, unread := p.callers(ctx)
	if slices.ContainsFunc(unread, func(e *engine.Error) bool {
		return slices.ContainsFunc(changes, func(c plan.Change) bool {
			return c.Task == plan.FollowMembers && c.Action == plan.Update && c.Host == e.Host
		})
	}) {
		return nil, unread
	}
	if err := p.rewriteAll(ctx, all, func(c caller) bool { return c.isPlanned(changes) }); err != nil {
		return nil, err
	}
	for _, c := range all {
		if c.stores.Outdated() && !c.isPlanned(changes) && !p.retires(c.host) {
			c.host.Warn("the kube-apiserver has other members than the cluster: " + c.stores.Instruction())
			left = append(left, OutdatedList{c.host.Name, c.stores.Instruction(), c.stores.HasGoneMembers() || c.stores.Manifest != nil})
		}
	}
	return left, nil
}

// isStarting reports whether a kube-apiserver that is not ready may only need more time.
func (c component) isStarting() bool { return c.PID != "" && time.Since(c.Started) < time.Minute }

// rewriteAll gives the chosen kube-apiservers their lists. It first waits for the other ones that have just started:
// an interrupted run may have left one of them, and the next restart would then take the API away.
func (p Plane) rewriteAll(ctx context.Context, all []caller, chosen func(caller) bool) error {
	if !slices.ContainsFunc(all, func(c caller) bool { return chosen(c) && c.open }) {
		all = slices.DeleteFunc(slices.Clone(all), func(c caller) bool { return !chosen(c) })
	}
	for _, c := range all {
		var err error
		if chosen(c) {
			err = p.rewrite(ctx, c)
		} else if !c.open && !c.stores.Outdated() && c.isStarting() {
			err = p.await(ctx, c.component, "")
		}
		if err != nil {
			return engine.OnHost(c.host.Name, err)
		}
	}
	return nil
}
