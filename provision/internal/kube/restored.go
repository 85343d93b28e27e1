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
	var cutOff []*engine.Host
	for _, c := range append(brokenFirst(ctx, servers), controllers...) {
		switch {
		case c.Name == evidence.APIServer && !p.reachesStore(ctx, c):
			cutOff = append(cutOff, c.host)
			o.Left = append(o.Left, fmt.Sprintf("give %s the present members in --etcd-servers, and restart it", c))
		case o.Failed || !c.Supervised() || slices.Contains(cutOff, c.host):
			o.Left = append(o.Left, "restart "+c.String())
		default:
			if err := p.restartCurrent(ctx, c); err != nil {
				o.Failed, o.Left = true, append(o.Left, strings.TrimSuffix(err.Error()+"; "+hint.Of(err), "; "))
			} else {
				o.Ready = append(o.Ready, c.Name+" on "+c.host.Name)
			}
		}
	}
	if len(p.Run.Cluster.Resources()) == 0 && !slices.ContainsFunc(controllers, func(c component) bool { return c.Name == evidence.ControllerManager }) {
		o.Left = append(o.Left, restartControllers)
	}
	return o
}

// restartCurrent restarts the process that a controller has now. It ends by itself when it loses its
// lease, and may have filled its cache again from a kube-apiserver that was still outdated.
func (p Plane) restartCurrent(ctx context.Context, c component) error {
	if c.Name == evidence.APIServer {
		return p.restart(ctx, c)
	}
	all, err := p.readOne(ctx, c.host)
	if err != nil {
		return err
	}
	if at := slices.IndexFunc(all, func(now evidence.Component) bool { return now.Name == c.Name && now.Unit == c.Unit && now.Pod == c.Pod }); at >= 0 {
		c.Component = all[at]
	}
	return p.restart(ctx, c)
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
