package kube

import (
	"context"
	"errors"

	"muster/provision/engine"
	"muster/provision/internal/evidence"
)

// Working are the kube-apiservers that worked before the outage of a machine.
type Working struct {
	plane   Plane
	servers []component
}

// BeforeOutage finds the kube-apiservers that work. It fails only if the machine itself cannot be read.
func (p Plane) BeforeOutage(ctx context.Context, machine *engine.Host) (Working, error) {
	servers, _, err := p.read(ctx, Machines(p.Run))
	var unread engine.Errors
	errors.As(err, &unread)
	for _, e := range unread {
		if e.Host == machine.Name {
			return Working{}, e.Err
		}
	}
	w, own, others := Working{plane: p}, false, false
	for _, c := range servers {
		err := errNoProcess
		if c.PID != "" {
			err = c.Ask(ctx, c.host.Remote)
		}
		if c.open = err == nil; !c.open && !errors.Is(err, evidence.ErrPrivate) {
			c.host.Warn("the kube-apiserver is not ready, so muster does not wait for it: " + err.Error())
			continue
		}
		w.servers = append(w.servers, c)
		own, others = own || c.host == machine, others || c.host != machine
	}
	if own && !others {
		machine.Warn("no other kube-apiserver is known to work, so the Kubernetes API is away while this host is")
	}
	return w, nil
}

// Await waits until all of them are ready again.
func (w Working) Await(ctx context.Context) error {
	for _, c := range w.servers {
		if err := w.plane.await(ctx, c, ""); err != nil {
			return err
		}
	}
	return nil
}
