package kube

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/internal/evidence"
)

// Working are the kube-apiservers that worked before the outage of a machine.
type Working struct {
	plane   Plane
	servers []component
}

// BeforeOutage finds the kube-apiservers that work. It fails if the machine itself cannot be read,
// if it remains unknown whether a kube-apiserver on another machine works, or if one works only
// through the connections that it has open.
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
		if err := c.mayReconnect(); err != nil {
			return Working{}, err
		}
		w.servers = append(w.servers, c)
		own, others = own || c.host == machine, others || c.host != machine
	}
	if own && !others {
		machine.Warn("no other kube-apiserver is known to work, so the Kubernetes API is away while this host is")
	}
	return w, nil
}

// mayReconnect returns an error if a kube-apiserver could not open a new connection to a member.
func (c component) mayReconnect() error {
	var cause string
	switch end := evidence.Expiry([]byte(c.Client.Text)); {
	case c.Missing != "":
		cause = c.Missing + " is missing"
	case !end.IsZero() && end.Before(time.Now()):
		cause = c.Client.Path + " has expired"
	default:
		return nil
	}
	return engine.Local(hint.Add(fmt.Errorf("%s could not connect to a member again after a reboot: %s", c, cause), "run muster status, and follow its fix first"))
}

// Await waits until all of them are ready again.
func (w Working) Await(ctx context.Context) error {
	for _, c := range w.servers {
		err := w.plane.ask(ctx, c, "")
		if err == nil {
			continue
		}
		if !errors.Is(err, evidence.ErrPrivate) {
			c.host.Note("waiting: the kube-apiserver is not ready: " + err.Error())
		}
		if err := w.plane.await(ctx, c, ""); err != nil {
			return err
		}
	}
	return nil
}
