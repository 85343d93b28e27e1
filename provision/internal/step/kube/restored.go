package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"muster/provision/hint"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
)

// Outcome is what has become of the control plane after a restore. Its JSON form is stable.
type Outcome struct {
	// Ready are the components that have started again and are ready.
	Ready []string `json:"ready,omitempty"`
	// Left is the work for the operator.
	Left []string `json:"left,omitempty"`
	// Failed reports that a component does not work.
	Failed bool `json:"failed,omitempty"`
}

// restartControllers is the work if muster has found no controller manager.
const restartControllers = "no kube-controller-manager was found; if Kubernetes uses this cluster, restart every kube-controller-manager, or Services keep their old endpoints"

// DropCaches restarts the kube-apiservers, and then the controllers. A controller that keeps running takes
// restored objects for an outdated cache, and waits for versions that never come.
func (p Plane) DropCaches(ctx context.Context) (o Outcome) {
	servers, controllers, err := p.read(ctx, Machines(p.Run))
	var unread engine.Errors
	errors.As(err, &unread)
	for _, e := range unread {
		o.Left = append(o.Left, fmt.Sprintf("restart the kube-apiserver, kube-controller-manager and kube-scheduler on %s, which muster could not examine: %v", e.Host, e.Err))
	}
	o.Left = append(o.Left, p.inEngines(ctx, "restart it and its controllers")...)
	targets := make([]target, len(controllers))
	for i, c := range controllers {
		targets[i].read(ctx, c)
	}
	var cutOff []*engine.Host
	for _, c := range brokenFirst(ctx, servers) {
		if !p.restartWithMembers(ctx, &o, c) {
			cutOff = append(cutOff, c.host)
		}
	}
	if slices.ContainsFunc(servers, func(c component) bool { return c.PID == "" }) {
		started, _, _ := p.read(ctx, Machines(p.Run)) // the controllers of one that is not read stay unknown
		servers = append(servers, started...)
	}
	managed := len(p.Run.Cluster.Resources()) > 0
	for i, c := range controllers {
		c, own, err := p.current(ctx, c, targets[i], servers)
		switch {
		case err != nil:
			o.Left = append(o.Left, fmt.Sprintf("restart %s (%s) if it belongs to this cluster: %v", c, c.origin(), err))
		case !own:
			continue
		case slices.Contains(cutOff, c.host):
			o.Left = append(o.Left, "restart "+c.String())
		default:
			p.restartFor(ctx, &o, c)
		}
		managed = managed || c.Name == collector.ControllerManager
	}
	switch {
	case managed:
	case p.Owner.IsCopy: // it has the name of its original, whose Kubernetes needs nothing
		o.Left = append(o.Left, "if a Kubernetes uses this copy, restart its kube-controller-managers; the original needs no step")
	default:
		o.Left = append(o.Left, restartControllers)
	}
	return o
}

// restartFor restarts a component unless an earlier one has failed, and notes the result.
func (p Plane) restartFor(ctx context.Context, o *Outcome, c component) {
	if o.Failed || !c.Supervised() {
		o.Left = append(o.Left, "restart "+c.String())
	} else {
		o.note(c, p.restart(ctx, c))
	}
}

func (o *Outcome) note(c component, err error) {
	if err != nil {
		o.Failed, o.Left = true, append(o.Left, strings.TrimSuffix(err.Error()+"; "+hint.Of(err), "; "))
	} else {
		o.Ready = append(o.Ready, c.Name+" on "+c.host.Name)
	}
}

// restartWithMembers restarts a kube-apiserver, with new lists if it is a static pod. It returns false
// if that one is left without a store.
func (p Plane) restartWithMembers(ctx context.Context, o *Outcome, c component) bool {
	stores, err := p.Owner.ReadStores(ctx, c.host.Remote, c.host.Name, c.Component, p.Members)
	if err != nil {
		c.host.Warn("it is not known whether the kube-apiserver has the present members: " + err.Error())
	}
	if stores.Manifest != nil && !o.Failed {
		o.note(c, p.rewrite(ctx, caller{component: c, stores: stores}))
		return true
	}
	lost := slices.IndexFunc(stores.Lists, func(l collector.StoreList) bool {
		return l.IsFor(p.Run.Cluster) && len(l.Have) > 0 && !slices.ContainsFunc(l.Have, func(s collector.Store) bool {
			return s.Role == collector.StayingMember || (s.Role == collector.OtherStore && s.Try(ctx, c.host.Remote).Present())
		})
	})
	if lost >= 0 && !stores.Lists[lost].Outdated() {
		stores = stores.WithMembers(lost, p.Members)
	}
	if stores.Outdated() {
		o.Left = append(o.Left, stores.Instruction())
	}
	if lost < 0 {
		p.restartFor(ctx, o, c)
	}
	return lost < 0
}
