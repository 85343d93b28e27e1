package converge

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/service"
	"muster/provision/plan"
)

// Membership adds, removes and replaces members.
type Membership struct {
	*engine.Run
	members    *membership.Cluster
	desired    *Desired
	observer   *Observer
	approval   *Approval
	kubernetes *Kubernetes
	surveyor   *Surveyor
	roller     *Roller
}

func (s *Membership) changer() membership.Changer {
	return membership.Changer{Cluster: s.members, Allow: s.approval.allow, Start: s.startNew}
}

// Prune removes the dead members that the plan lists.
func (s *Membership) Prune(ctx context.Context) error {
	dead, err := s.observer.Roster.Members.Prune(s.members.Wanted())
	if err != nil || dead == nil {
		return err
	}
	return s.changer().Prune(ctx)
}

// ChangeMembers makes the changes of the members that the plan lists, and then the restarts that Roll
// has left until a new member votes.
func (s *Membership) ChangeMembers(ctx context.Context) error {
	changer, prepared := s.changer(), false
	changer.Allow = func(move planning.Move) error {
		err := s.approval.allow(move)
		if err != nil || prepared || s.approval.Plan == nil || move.Action != plan.Remove || !move.Alive {
			return err
		}
		prepared = true
		return s.kubernetes.beforeRemoval(ctx)
	}
	if err := changer.Complete(ctx); err != nil || !slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool { return h.Role == engine.Rolls }) {
		return err
	}
	for _, h := range s.Only(func(h *engine.Host) bool { return h.Role.New() }) { // it has joined in an earlier run
		h.Role = engine.Stays
	}
	return s.roller.Roll(ctx)
}

// startNew installs and starts a new member that joins with a member list.
func (s *Membership) startNew(ctx context.Context, h *engine.Host, members planning.Members) error {
	planned := unitContent(h)
	s.desired.bootstraps[h.Name] = members.Joining(s.members.Wanted())
	if err := s.desired.Update(); err != nil {
		return err
	}
	if len(s.observer.Roster.Members) > 0 && !bytes.Equal(planned, unitContent(h)) {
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
