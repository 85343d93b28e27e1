package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
	"muster/provision/plan"
)

// Changer changes the members of a cluster in steps.
type Changer struct {
	*Cluster
	// Allow returns an error for a change that must not be made.
	Allow func(planning.Move) error
	// Start installs and starts a member that was added, now that the member list that it
	// joins with is known.
	Start func(context.Context, *engine.Host, planning.Members) error
}

// Prune removes the members that are not in the inventory and do not answer: they count for
// the majority that all other changes need.
func (c Changer) Prune(ctx context.Context) error { return c.move(ctx, planning.Members.Prune) }

// Complete adds the hosts of the inventory that are not members, one at a time: each joins as
// a learner, catches up and is promoted before the next one is added. Then it removes the
// members that are not in the inventory, one at a time. It continues from any state that an
// earlier run has left.
func (c Changer) Complete(ctx context.Context) error { return c.move(ctx, planning.Members.Next) }

// move makes changes until none is left. The next one is determined each time from what the
// members say then.
func (c Changer) move(ctx context.Context, next func(planning.Members, []desired.Member) (*planning.Move, error)) error {
	conversation, err := c.NewClients()
	if err != nil {
		return err
	}
	defer conversation.Close()
	for {
		var now Roster
		var move *planning.Move
		err := conversation.Until(ctx, "", func(ctx context.Context) error {
			if now = conversation.AskAll(ctx); len(now.Members) == 0 {
				return errSilent
			}
			move, err = next(now.Members, c.Wanted())
			return err
		})
		if err != nil || move == nil {
			return err
		}
		if err := c.Allow(*move); err != nil {
			return engine.Local(err)
		}
		if err := c.make(ctx, conversation, now, *move); err != nil {
			return err
		}
	}
}

func (c Changer) make(ctx context.Context, conversation *Clients, now Roster, move planning.Move) error {
	if move.Action == plan.Remove {
		return conversation.remove(ctx, now, move)
	}
	h := c.Hosts[slices.IndexFunc(c.Hosts, func(h *engine.Host) bool { return h.Name == move.Name })]
	var err error
	switch move.Action {
	case plan.Add:
		err = conversation.add(ctx, h, move)
	case plan.Start:
		err = c.start(ctx, conversation, h, now)
	case plan.Promote:
		err = conversation.promote(ctx, h, move)
	case plan.Update:
		err = conversation.update(ctx, move)
	}
	if err != nil {
		return engine.OnHost(h.Name, err)
	}
	return nil
}

// start starts a member that was added and waits until the member list has its name.
func (c Changer) start(ctx context.Context, conversation *Clients, h *engine.Host, now Roster) error {
	if h.Role.New() {
		if err := c.Start(ctx, h, now.Members); err != nil {
			return err
		}
	}
	if err := c.Ready.Await(ctx, h); err != nil {
		return err
	}
	return conversation.Until(ctx, "wait for the name of the member on "+h.Name, func(ctx context.Context) error {
		if l, ok := conversation.AskAll(ctx).Members.Find(h.Want.Member); !ok || l.Name == "" {
			return errNotListed
		}
		return nil
	})
}

var errNotListed = errors.New("the member list does not show the change yet")

// do makes one change of the members, and repeats it until the list shows it: an answer can
// get lost, and a change can be refused for a moment.
func (c *Clients) do(
	ctx context.Context, what, sentence string, done func(planning.Members) bool, change func(context.Context, *clientv3.Client) error,
) error {
	tried := false
	err := c.Until(ctx, what, func(ctx context.Context) error {
		now := c.AskAll(ctx)
		if len(now.Members) == 0 {
			return errSilent
		}
		if done(now.Members) {
			return nil
		}
		client, err := c.leaderClient(ctx, now)
		if err != nil {
			return err
		}
		tried = true
		if err := change(ctx, client); err != nil {
			return err
		}
		if now = c.AskAll(ctx); !done(now.Members) {
			return errNotListed
		}
		return nil
	})
	if err == nil && tried {
		c.Changed(c.Hosts[0].Step(), sentence)
	}
	return err
}

// leaderClient returns a client of a member that can change the members: the leader, if it is on
// a host of the inventory.
func (c *Clients) leaderClient(ctx context.Context, now Roster) (*clientv3.Client, error) {
	var from *engine.Host
	for _, h := range c.Hosts {
		v, ok := now.Views[h.Name]
		isOfCluster := v.ClusterID == now.ClusterID // a member that was restored by hand leads another one
		if ok && isOfCluster && v.Leader != 0 && !v.Learner && (from == nil || v.MemberID == v.Leader) {
			from = h
		}
	}
	if from != nil {
		return c.ClientOf(from)
	}
	if url, _ := c.askFormer(ctx); url != "" {
		return c.client(c.Hosts[0], url)
	}
	return nil, errors.New("no voting member of the inventory answers")
}

func (c *Clients) add(ctx context.Context, h *engine.Host, move planning.Move) error {
	listed := func(m planning.Members) bool { _, ok := m.Find(h.Want.Member); return ok }
	return c.do(ctx, "add the member "+h.Name, fmt.Sprintf("added %s as a learner, at %s", h.Name, move.PeerURL), listed, func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.MemberAddAsLearner(ctx, []string{move.PeerURL})
		return err
	})
}

func (c *Clients) promote(ctx context.Context, h *engine.Host, move planning.Move) error {
	votes := func(m planning.Members) bool {
		l, ok := m.Find(h.Want.Member)
		return ok && !l.Learner
	}
	err := c.do(ctx, "promote the learner "+h.Name, h.Name+" has caught up and was promoted to a voter", votes, func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.MemberPromote(ctx, move.ID)
		return err
	})
	if err != nil {
		return err
	}
	return c.Ready.Await(ctx, h)
}

func (c *Clients) update(ctx context.Context, move planning.Move) error {
	moved := func(m planning.Members) bool {
		return slices.ContainsFunc(m, func(l planning.Listed) bool { return l.ID == move.ID && slices.Contains(l.PeerURLs, move.PeerURL) })
	}
	return c.do(ctx, "change the peer URL of "+move.Name, fmt.Sprintf("changed the peer URL of %s to %s", move.Name, move.PeerURL), moved, func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.MemberUpdate(ctx, move.ID, []string{move.PeerURL})
		return err
	})
}

// Remove removes the member of a host that leaves the cluster. The rest must be a majority.
func (c *Clients) Remove(ctx context.Context, now Roster, move planning.Move) error {
	return c.remove(ctx, now, move)
}

// remove removes a member from the cluster. Its host is not in the inventory: what is
// installed there stays, and is reported.
func (c *Clients) remove(ctx context.Context, now Roster, move planning.Move) error {
	if err := c.SaveFirst(ctx); err != nil {
		return err
	}
	if now.Leader == move.ID {
		if err := c.takeLeadership(ctx, now, move); err != nil {
			c.Log.Debug("transfer the leadership", "from", move.Name, "error", err)
		}
	}
	gone := func(m planning.Members) bool {
		return !slices.ContainsFunc(m, func(l planning.Listed) bool { return l.ID == move.ID })
	}
	err := c.do(ctx, "remove the member "+move.Name, fmt.Sprintf("removed the member %s (%x at %s)", move.Name, move.ID, move.PeerURL), gone, func(ctx context.Context, client *clientv3.Client) error {
		_, err := client.MemberRemove(ctx, move.ID)
		if errors.Is(err, rpctypes.ErrMemberNotFound) {
			return nil
		}
		return err
	})
	if err == nil && !move.Replaced {
		first := c.Hosts[0]
		c.Report(engine.Note, first.Step(), "", fmt.Sprintf("%s at %s is no longer a member. "+
			"Its host is not in the inventory and was not changed: if the host still exists, it has %s, the binaries, "+
			"/etc/muster and its data directory (to remove them, write an inventory with only that host beside this one, "+
			"and run muster reset --data -f THAT-INVENTORY)", move.Name, move.PeerURL, first.Unit().Title()))
	}
	return err
}

// takeLeadership makes a member of the inventory the leader before the leader is removed.
func (c *Clients) takeLeadership(ctx context.Context, now Roster, move planning.Move) error {
	ctx, cancel := context.WithTimeout(ctx, c.callLimit())
	defer cancel()
	var leader planning.Listed
	for _, l := range now.Members {
		if l.ID == move.ID {
			leader = l
		}
	}
	for _, h := range c.Hosts {
		l, ok := now.Members.Find(h.Want.Member)
		if !ok || l.Learner || !l.Alive || len(leader.ClientURLs) == 0 {
			continue
		}
		client, err := c.client(h, leader.ClientURLs[0])
		if err != nil {
			return err
		}
		_, err = client.MoveLeader(ctx, l.ID)
		return err
	}
	return errors.New("no member of the inventory can become the leader")
}
