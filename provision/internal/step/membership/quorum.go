package membership

import (
	"context"
	"errors"
	"slices"

	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/service"
	"muster/provision/plan"
)

var errSilent = errors.New("no member answers")

// LeaderLast orders hosts as the inventory does, with the leader's host at the end.
func (c *Clients) LeaderLast(ctx context.Context, hosts []*engine.Host) []*engine.Host {
	now := c.AskAll(ctx)
	rank := func(h *engine.Host) int {
		if v := now.Views[h.Name]; v.Leader != 0 && v.Leader == v.MemberID {
			return 1
		}
		return 0
	}
	order := slices.Clone(hosts)
	slices.SortStableFunc(order, func(a, b *engine.Host) int { return rank(a) - rank(b) })
	return order
}

// PrepareStop waits until the cluster has a quorum without the host's member, and makes
// another member the leader.
func (c *Clients) PrepareStop(ctx context.Context, h *engine.Host) (now Roster, err error) {
	err = c.Until(ctx, "restart the member on "+h.Name, func(ctx context.Context) error {
		now = c.AskAll(ctx)
		if len(now.Members) == 0 {
			return errSilent
		}
		return now.Members.MayStop(now.ID(h), "restarting the member on "+h.Name)
	})
	if err == nil && now.Leader == now.ID(h) {
		c.transferLeadership(ctx, h, now)
	}
	return now, err
}

// transferLeadership makes another voting member the leader. When none can, the member
// resigns when it stops.
func (c *Clients) transferLeadership(ctx context.Context, h *engine.Host, now Roster) {
	ctx, cancel := context.WithTimeout(ctx, c.callLimit())
	defer cancel()
	for _, l := range now.Members {
		if l.ID == now.Leader || l.Learner || !l.Alive {
			continue
		}
		client, err := c.ClientOf(h)
		if err == nil {
			_, err = client.MoveLeader(ctx, l.ID)
		}
		if err == nil {
			h.Note("transferred the leadership to " + l.Name)
			return
		}
		c.Log.Debug("transfer the leadership", "from", h.Name, "to", l.Name, "error", err)
	}
	if len(now.Members) > 1 {
		h.Warn("no other member became the leader; the member resigns when it stops")
	}
}

// Announce changes the peer URL of a member in the member list before the member restarts
// at its new address.
func (c *Clients) Announce(ctx context.Context, h *engine.Host, now Roster) error {
	l, ok := now.Members.Find(h.Want.Member)
	if ok && !slices.Contains(l.PeerURLs, h.Want.Member.PeerURL) {
		return c.update(ctx, planning.Move{Action: plan.Update, ID: l.ID, Name: h.Name, PeerURL: h.Want.Member.PeerURL})
	}
	return nil
}

// Retract undoes Announce.
func (c *Clients) Retract(ctx context.Context, h *engine.Host, peerURL string) error {
	id := c.AskAll(ctx).ID(h)
	if id == 0 {
		return errSilent
	}
	return c.update(ctx, planning.Move{Action: plan.Update, ID: id, Name: h.Name, PeerURL: peerURL})
}

// Restart restarts a member once the cluster has a quorum without it, and waits for it.
func (c *Clients) Restart(ctx context.Context, h *engine.Host) error {
	if _, err := c.PrepareStop(ctx, h); err != nil {
		return engine.OnHost(h.Name, err)
	}
	return c.restart(ctx, h)
}

// RestartTogether restarts members that are not ready, then waits for them: they may need
// each other to become ready. A member that has only failed to answer may still hold the quorum.
// So each round restarts as many as the evidence allows, and fails if that is none.
func (c *Cluster) RestartTogether(ctx context.Context, hosts []*engine.Host) error {
	for len(hosts) > 0 {
		voters := collector.TargetOf(c.Run)
		joining := engine.Names(c.Only(func(h *engine.Host) bool { return h.Role == engine.Joins }))
		voters.Hosts = slices.DeleteFunc(voters.Hosts, func(h collector.Host) bool { return slices.Contains(joining, h.Name) })
		seen := collector.ReadServing(ctx, voters)
		var now, later []*engine.Host
		var refusal error
		for _, h := range hosts {
			if refusal = diagnosis.Allow(diagnosis.Operation{Action: diagnosis.Restart, Names: append(engine.Names(now), h.Name)}, seen); refusal == nil {
				now = append(now, h)
			} else {
				later = append(later, h)
			}
		}
		if len(now) == 0 {
			return refusal
		}
		if err := c.restart(ctx, now...); err != nil {
			return err
		}
		hosts = later
	}
	return nil
}

func (c *Cluster) restart(ctx context.Context, hosts ...*engine.Host) error {
	for _, do := range []func(context.Context, *engine.Host) error{service.Restart, c.Ready.Await} {
		for _, h := range hosts {
			if err := do(ctx, h); err != nil {
				return engine.OnHost(h.Name, err)
			}
		}
	}
	return nil
}

// AwaitReady waits until every member is ready, except those that have yet to join.
func (c *Cluster) AwaitReady(ctx context.Context) error {
	return c.On(c.Hosts, func(h *engine.Host) error {
		if h.Role.New() {
			return nil
		}
		return c.Ready.Await(ctx, h)
	})
}
