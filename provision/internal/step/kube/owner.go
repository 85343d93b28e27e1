package kube

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
)

// target is the address to which a controller connects. Only a process that runs shows it.
type target struct {
	address string
	err     error
}

func (t *target) read(ctx context.Context, c component) {
	if c.PID != "" {
		t.address, t.err = c.Target(ctx, c.host.Remote)
	}
}

// current returns the process that a controller has now, and whether it talks to one of the servers. It ends by
// itself when it loses its lease, and may have filled its cache again from a kube-apiserver that was still outdated.
func (p Plane) current(ctx context.Context, c component, t target, servers []component) (_ component, own bool, err error) {
	here, err := p.readOne(ctx, c.host)
	if err != nil {
		return c, false, err
	}
	at := slices.IndexFunc(here, func(now collector.Component) bool {
		return now.PID != "" && now.Continues(c.Component) && (c.Supervised() || now.PID == c.PID)
	})
	if at >= 0 {
		if c.Component = here[at]; t.address == "" {
			t.read(ctx, c)
		}
	}
	switch {
	case t.address == "" && at < 0 && c.Pod: // muster only waits for its start
		c.PID = ""
		return c, true, nil
	case t.address == "":
		return c, false, t.err
	}
	var known []collector.Component
	for _, s := range servers {
		known = append(known, s.Component)
	}
	own, err = c.Uses(ctx, c.host.Remote, t.address, known)
	return c, own, err
}

// origin tells a component from others of its name.
func (c component) origin() string {
	if c.Pod {
		return "static pod " + c.PodUID
	}
	return cmp.Or(c.Unit, "process "+c.PID)
}

// inEngines names the kube-apiservers that have the members in their arguments and do not count.
func (p Plane) inEngines(ctx context.Context, work string) (texts []string) {
	machines := slices.DeleteFunc(Machines(p.Run), func(h *engine.Host) bool { return h.Remote == nil })
	found := make([][]collector.Component, len(machines))
	_ = p.Run.On(machines, func(h *engine.Host) error { // the caller reports a machine that cannot be read
		machine, err := p.Owner.Read(ctx, h.Remote, h.Name)
		found[slices.Index(machines, h)] = machine.InEngine
		return err
	})
	for i, h := range machines {
		for _, c := range found[i] {
			texts = append(texts, fmt.Sprintf("the kube-apiserver on %s (process %s) runs in a container that is no static pod, and muster leaves it alone: %s", h.Name, c.PID, work))
		}
	}
	return texts
}
