package removal

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/install"
	"muster/provision/plan"
)

// Leave removes the member of one host from the running cluster, after the leadership was
// transferred. The other members must keep the quorum. From then on the operation works on
// that host alone.
func (r *Removal) Leave(host string) func(context.Context) error {
	return func(ctx context.Context) error {
		i := slices.IndexFunc(r.Hosts, func(h *engine.Host) bool { return h.Name == host })
		h := r.Hosts[i]
		r.Host = host
		move, err := r.leaving(h)
		if err != nil {
			return engine.OnHost(host, err)
		}
		if err := r.releaseAPIServers(ctx, move); err != nil {
			return err
		}
		if err := h.BeforeChange(ctx); err != nil {
			return engine.OnHost(host, err)
		}
		if record := h.Facts.Record; record != (actual.Record{}) && !record.Reclaimed() {
			record.Leaving = true
			// Its disk may be the reason to remove it.
			if err := install.Record(ctx, h, record, "recorded the removal in "+h.Want.Paths.Record); err != nil {
				h.Warn(fmt.Sprintf("muster status will not show that this removal has begun: %v", err))
			}
		}
		if move != nil {
			c, err := r.members.NewClients()
			if err != nil {
				return err
			}
			defer c.Close()
			if err := c.Remove(ctx, r.observer.Roster, *move); err != nil {
				return engine.OnHost(host, err)
			}
		}
		r.Absent = append(r.Absent, slices.Delete(slices.Clone(r.Hosts), i, i+1)...)
		r.Hosts, r.APIServers, r.voters = []*engine.Host{h}, nil, nil
		return nil
	}
}

// leaving returns the removal of a host's member; nil when it is not in the cluster any more.
func (r *Removal) leaving(h *engine.Host) (*planning.Move, error) {
	members := r.observer.Roster.Members
	if len(members) == 0 {
		return nil, hint.Add(errors.New("no member answers, and without a majority no member can be removed"), "start the members (see muster status)")
	}
	l, listed := members.Find(h.Want.Member)
	if !listed {
		return nil, nil
	}
	if len(members) == 1 {
		return nil, hint.Add(fmt.Errorf("%s is the only member of the cluster", h.Name), "run muster reset to remove the whole cluster")
	}
	move := planning.Move{Action: plan.Remove, ID: l.ID, Name: h.Name, PeerURL: h.Want.Member.PeerURL, Alive: l.Alive, Replaced: true}
	return &move, members.MayRemove(move)
}

// CheckLeaving refuses, before the operator is asked, a removal that would cost the quorum, or the last
// member of a kube-apiserver.
func (r *Removal) CheckLeaving(host string) func(context.Context) error {
	return func(ctx context.Context) error {
		move, err := r.leaving(r.Only(func(h *engine.Host) bool { return h.Name == host })[0])
		if err != nil {
			return engine.OnHost(host, err)
		}
		r.Host = host
		return r.checkAPIServers(ctx, move)
	}
}
