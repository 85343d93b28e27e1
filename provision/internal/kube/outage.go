package kube

import (
	"context"
	"errors"
	"net"

	"muster/provision/engine"
	"muster/provision/internal/evidence"
)

// Working are the kube-apiservers that worked before the outage of a machine.
type Working struct {
	plane   Plane
	servers []component
}

// BeforeOutage finds the kube-apiservers that work. It fails if the machine itself cannot be read,
// or if it remains unknown whether a kube-apiserver on another machine works.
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
		c.open = err == nil
		var network net.Error
		switch timedOut := errors.As(err, &network) && network.Timeout(); {
		case c.open || errors.Is(err, evidence.ErrPrivate):
		case timedOut && c.host == machine: // the command may be the cure, and Await asks again
		case timedOut:
			c.host.Note("waiting: the kube-apiserver does not answer its health check")
			if err := p.await(ctx, c, ""); err != nil {
				return Working{}, err
			}
		default:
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
