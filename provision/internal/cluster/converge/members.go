package converge

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"muster/provision/etcdclient"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/service"
	"muster/provision/plan"
)

func (s roller) changer() membership.Changer {
	return membership.Changer{Cluster: s.Members, Allow: s.allow, Start: s.startNew}
}

// Prune removes the dead members that the plan lists.
func (s *State) Prune(ctx context.Context) error {
	dead, err := s.Roster.Members.Prune(s.Members.Wanted())
	if err != nil || dead == nil {
		return err
	}
	return s.roller().changer().Prune(ctx)
}

// checkPruned asks for a new plan if a dead member is to be removed that the plan did not know.
// It counts towards the quorum, and can block every restart.
func (s roller) checkPruned(members planning.Members) error {
	dead, _ := members.Prune(s.Members.Wanted()) // the new plan checks the quorum
	if dead == nil {
		return nil
	}
	return s.allow(*dead)
}

// ChangeMembers makes the changes of the members that the plan lists, and then the restarts that Roll
// has left until a new member votes.
func (s *State) ChangeMembers(ctx context.Context) error {
	changer, prepared := s.roller().changer(), false
	changer.Allow = func(move planning.Move) error {
		err := s.roller().allow(move)
		if err != nil || prepared || s.Plan == nil || move.Action != plan.Remove || !move.Alive {
			return err
		}
		prepared = true
		return s.roller().beforeRemoval(ctx)
	}
	if err := changer.Complete(ctx); err != nil || !slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool { return h.Role == engine.Rolls }) {
		return err
	}
	for _, h := range s.Only(func(h *engine.Host) bool { return h.Role.New() }) { // it has joined in an earlier run
		h.Role = engine.Stays
	}
	return s.Roll(ctx)
}

// announceMoved changes the peer URLs of members that do not serve at their old addresses. They
// cannot become ready at the new ones until the leader connects to them there.
func (s roller) announceMoved(ctx context.Context) error {
	moved := s.Only(func(h *engine.Host) bool {
		l, listed := s.Roster.Members.Find(h.Want.Member)
		return h.Role == engine.Stays && listed && !slices.Contains(l.PeerURLs, h.Want.Member.PeerURL)
	})
	if len(moved) == 0 {
		return nil
	}
	c, err := s.Members.NewClients()
	if err != nil {
		return err
	}
	defer c.Close()
	now := c.AskAll(ctx)
	for _, h := range moved {
		if now.Leader == 0 || now.Views[h.Name].Leader != 0 {
			continue
		}
		if err := c.Announce(ctx, h, now); err != nil {
			return engine.OnHost(h.Name, err)
		}
	}
	return nil
}

// allow refuses a change of the members that the plan does not list.
func (s roller) allow(move planning.Move) error {
	if s.Plan == nil || planning.Lists(s.Plan, move) {
		return nil
	}
	return &UnplannedError{move}
}

// startNew installs and starts a new member that joins with a member list.
func (s roller) startNew(ctx context.Context, h *engine.Host, members planning.Members) error {
	planned := unitContent(h)
	s.bootstraps[h.Name] = members.Joining(s.Members.Wanted())
	if err := s.UpdateWant(); err != nil {
		return err
	}
	if len(s.Roster.Members) > 0 && !bytes.Equal(planned, unitContent(h)) {
		return hint.Add(fmt.Errorf("%s: the members have changed since the plan was made", h.Name), "run muster apply again")
	}
	role := h.Role
	h.Role = engine.Stays
	err := install.Unit(ctx, h)
	if err == nil {
		h.Take(plan.StartMember)
		err = service.Start(ctx, h)
	}
	if err != nil {
		h.Role = role
	}
	return err
}

func unitContent(h *engine.Host) []byte {
	return h.Want.Files[slices.IndexFunc(h.Want.Files, func(f desired.File) bool { return f.Path == h.Unit().Path })].Content
}

// Verify verifies that every member is healthy, and records the IDs on the hosts. The members then
// need their former addresses no longer.
func (s *State) Verify(ctx context.Context) error {
	views, err := s.Members.Verify(ctx)
	if err != nil {
		return err
	}
	s.Roster.Views = views
	if err := s.On(s.Hosts, func(h *engine.Host) error { return recordIDs(ctx, h, views[h.Name]) }); err != nil {
		return err
	}
	s.roller().remember()
	return s.On(s.Hosts, func(h *engine.Host) error { return s.roller().writePeerFiles(ctx, h, plan.WriteAfterMove) })
}

// recordIDs compares the member with what the host remembers, and records its IDs.
func recordIDs(ctx context.Context, h *engine.Host, v etcdclient.View) error {
	cluster := fmt.Sprintf("%x", v.ClusterID)
	if was := h.Facts.Record.ClusterID; was != "" && was != cluster {
		return hint.Add(fmt.Errorf("%s: the member is in cluster %s, but this host was in cluster %s, so the data directory belongs to another cluster", h.Name, cluster, was), "run muster status: it offers to take over data that was restored by hand; otherwise stop the member and restore the right directory")
	}
	h.Take(plan.WriteIDs)
	return install.Verified(ctx, h, cluster, fmt.Sprintf("%x", v.MemberID))
}

// InstallFiles writes the certificates and the other files, and records on the host which
// cluster it belongs to before its member starts for the first time.
func (s *State) InstallFiles(ctx context.Context, h *engine.Host) error {
	if err := install.Guard(ctx, h); err != nil {
		return err
	}
	if err := install.Files(ctx, h); err != nil || len(h.Take(plan.WriteRecord)) == 0 {
		return err
	}
	return s.Record(ctx, h)
}

// Record records on a host which cluster it belongs to.
func (s *State) Record(ctx context.Context, h *engine.Host) error {
	ca, err := s.planner().caFingerprint()
	if err != nil {
		return err
	}
	return install.Record(ctx, h, s.planner().record(h, ca), "recorded the cluster in "+h.Want.Paths.Record)
}
