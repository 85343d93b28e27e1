package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/internal/evidence"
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
		if p.reachesStore(ctx, c) {
			p.restartFor(ctx, &o, c)
		} else {
			cutOff = append(cutOff, c.host)
			o.Left = append(o.Left, fmt.Sprintf("give %s the present members in --etcd-servers, and restart it", c))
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
		managed = managed || c.Name == evidence.ControllerManager
	}
	if !managed {
		o.Left = append(o.Left, restartControllers)
	}
	return o
}

// restartFor restarts a component unless an earlier one has failed, and notes the result.
func (p Plane) restartFor(ctx context.Context, o *Outcome, c component) {
	if o.Failed || !c.Supervised() {
		o.Left = append(o.Left, "restart "+c.String())
	} else if err := p.restart(ctx, c); err != nil {
		o.Failed, o.Left = true, append(o.Left, strings.TrimSuffix(err.Error()+"; "+hint.Of(err), "; "))
	} else {
		o.Ready = append(o.Ready, c.Name+" on "+c.host.Name)
	}
}

// reachesStore is false if a kube-apiserver has only the addresses of machines that are gone.
func (p Plane) reachesStore(ctx context.Context, c component) bool {
	named := c.Endpoints(p.Run.Cluster, c.host.Name)
	return c.PID == "" || len(named.Members) > 0 || slices.ContainsFunc(named.Others, func(address string) bool {
		conn, err := c.host.Remote.DialWithin(ctx, address, 2*time.Second)
		if err == nil {
			_ = conn.Close() // nothing was sent
		}
		return err == nil
	})
}
