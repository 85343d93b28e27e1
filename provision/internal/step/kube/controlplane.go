// Package kube keeps Kubernetes working with the cluster. It restarts the components that an operation
// has made outdated, one at a time, keeps a replacement of the CA from locking out a kube-apiserver,
// and keeps kubeadm away from the members.
package kube

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/inventory"
	"muster/provision/remote"
)

// Step is the name of the steps that restart components.
const Step = "control plane"

// Plane is the control plane of the cluster of a run.
type Plane struct {
	Run   *engine.Run
	Owner collector.ControlPlane
	// Members are those that the kube-apiservers are to use.
	Members collector.Succession
	// Patience is how long a component may take to become ready.
	Patience time.Duration
	// LeftOut are the machines with a kube-apiserver that the run has dropped, with the reasons.
	LeftOut engine.Errors
	// ReadStore asks the members what their keys show of Kubernetes.
	ReadStore func(context.Context, collector.LeaseQuery) collector.Reading[diagnosis.StoreUse]
}

// Machines returns those on which the inventory expects a control plane. muster restarts nothing elsewhere.
func Machines(r *engine.Run) (machines []*engine.Host) {
	if r.Cluster.Topology == inventory.Stacked {
		machines = slices.Clone(r.Hosts)
	}
	for _, a := range r.APIServers {
		if h := cmp.Or(a.Controller(), a); !slices.Contains(machines, h) {
			machines = append(machines, h)
		}
	}
	return machines
}

// Connect connects to one of the Machines. The operation itself has tried the controllers.
func Connect(ctx context.Context, r *engine.Run, h *engine.Host) error {
	switch {
	case h.Remote != nil:
		return nil
	case slices.Contains(r.APIServers, h):
		return engine.Connect(ctx, h)
	}
	return fmt.Errorf("%s cannot be reached", h.Name)
}

// APIServerHost describes one of the Machines to package collector.
func APIServerHost(r *engine.Run, h *engine.Host) collector.APIServerHost {
	listed := slices.ContainsFunc(r.APIServers, func(a *engine.Host) bool {
		return cmp.Or(a.Controller(), a) == h && !a.CertificatesManagedElsewhere
	})
	return collector.APIServerHost{Name: h.Name, Listed: listed, Connect: func(ctx context.Context) (*remote.Host, error) {
		err := Connect(ctx, r, h)
		return h.Remote, err
	}}
}

// component is a process on a machine.
type component struct {
	collector.Component
	host *engine.Host
	// open reports that its health check has answered before.
	open bool
	// renewed reports that its certificates have just changed.
	renewed bool
	// flags are values that a new process must have.
	flags map[string]string
}

func (c component) String() string { return "the " + c.Name + " on " + c.host.Name }

func (p Plane) readOne(ctx context.Context, h *engine.Host) ([]collector.Component, error) {
	if err := Connect(ctx, p.Run, h); err != nil {
		return nil, err
	}
	machine, err := p.Owner.Read(ctx, h.Remote, h.Name)
	return machine.Processes, err
}

// read returns the components of the machines that can be read, and engine.Errors for the others.
func (p Plane) read(ctx context.Context, machines []*engine.Host) (servers, controllers []component, err error) {
	found := make([][]collector.Component, len(machines))
	err = p.Run.On(machines, func(h *engine.Host) (err error) {
		found[slices.Index(machines, h)], err = p.readOne(ctx, h)
		return err
	})
	for i, h := range machines {
		for _, process := range found[i] {
			if process.Name == collector.APIServer {
				servers = append(servers, component{Component: process, host: h})
			} else {
				controllers = append(controllers, component{Component: process, host: h})
			}
		}
	}
	return servers, controllers, err
}
