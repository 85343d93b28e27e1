package adoption

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/step/membership"
)

// leaveOutNew lets an undo go on without the machines that were lost during an interrupted run. The
// return of a cluster that serves needs all hosts.
func (a examination) leaveOutNew() error {
	if !a.Undoes {
		return nil
	}
	serves := a.earlier.Operation != phase.Return && slices.ContainsFunc(a.Hosts, func(h *engine.Host) bool { return h.Facts.Adoption.Done })
	if serves && len(a.Absent) > 0 {
		cause := fmt.Errorf("the return to the old etcd needs all hosts, and %s cannot be reached", strings.Join(engine.Names(a.Absent), ", "))
		return engine.Local(hint.Add(cause, "run muster status"))
	}
	for _, h := range a.Hosts {
		isNew := a.olds[h.Name] == nil && h.Facts.Adoption == (actual.Adoption{}) && h.Facts.Record == (actual.Record{})
		if isNew && a.earlier.Phase == phase.Disrupted {
			a.LeaveOut(h, "this host is left out, because it has no etcd; add a member there with the installer of the old etcd")
		}
	}
	return nil
}

// awaitOld waits until the old members that were started again have a leader.
func (a transfer) awaitOld(ctx context.Context, c *membership.Clients) error {
	if len(a.Hosts) > len(a.Absent) {
		return a.awaitLeader(ctx, c)
	}
	const election = 15 * time.Second // the absent members may run, or a person has removed them
	briefly, cancel := context.WithTimeout(ctx, election)
	defer cancel()
	if err := a.awaitLeader(briefly, c); err == nil || ctx.Err() != nil {
		return err
	}
	cause := fmt.Errorf("the old etcd on %s has its data, but no quorum without %s", a.Hosts[0].Name, strings.Join(engine.Names(a.Absent), ", "))
	return hint.Add(cause, "bring those machines back; if they are lost, restart that etcd once with --force-new-cluster; then run muster adopt --undo")
}

func (a transfer) awaitLeader(ctx context.Context, c *membership.Clients) error {
	return c.Until(ctx, "wait for the old members", func(ctx context.Context) error {
		now := c.Ask(ctx, a.Hosts, nil)
		if missing := a.Only(func(h *engine.Host) bool { return now.Views[h.Name].Leader == 0 }); len(missing) > 0 {
			return fmt.Errorf("%s do not answer", strings.Join(engine.Names(missing), ", "))
		}
		return nil
	})
}
