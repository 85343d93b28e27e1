package converge

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"muster/provision/internal/engine"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/service"
	"muster/provision/plan"
	"muster/provision/remote"
)

// Roller starts the members, and changes running ones one at a time.
type Roller struct {
	*engine.Run
	members    *membership.Cluster
	desired    *Desired
	observer   *Observer
	approval   *Approval
	kubernetes *Kubernetes
	installer  *Installer
	verifier   *Verifier
}

// ExceptRolling skips the hosts with a healthy member that must be restarted: Roll installs
// everything there, one host after the other.
func ExceptRolling(do func(context.Context, *engine.Host) error) func(context.Context, *engine.Host) error {
	return func(ctx context.Context, h *engine.Host) error {
		if h.Role == engine.Rolls {
			return nil
		}
		return do(ctx, h)
	}
}

// StartMembers starts every member that does not run, at the same time, except new ones: a
// member is ready only when a majority is there. The server creates a cluster only in an empty
// data directory, and the checks have made sure that this is wanted.
func (s *Roller) StartMembers(ctx context.Context) error {
	return s.On(s.Hosts, func(h *engine.Host) error {
		if h.Role.New() || len(h.Take(plan.StartMember)) == 0 {
			return nil
		}
		return service.Start(ctx, h)
	})
}

// StartStopped starts every member that does not run.
func (s *Roller) StartStopped(ctx context.Context) error {
	return s.On(s.Hosts, func(h *engine.Host) error {
		if h.Facts.MemberRuns() {
			return nil
		}
		return service.Start(ctx, h)
	})
}

// Roll installs the changes on the healthy members, one at a time: install, restart, wait until it
// is ready, and only then the next. Each is restarted while the others have a quorum, the leader
// last. The first one is the canary: when it does not become ready, its old files are restored. So
// are those of any member beside which a static pod or a kube-apiserver does not return.
// Members that are not ready cannot be disturbed and have everything already: they are restarted
// first.
func (s *Roller) Roll(ctx context.Context) error {
	if err := s.announceMoved(ctx); err != nil {
		return err
	}
	if err := s.restartUnhealthy(ctx); err != nil {
		return err
	}
	due := s.Only(func(h *engine.Host) bool { return h.Role == engine.Rolls })
	if len(due) == 0 || s.joinsFirst(due) {
		return nil
	}
	c, err := s.members.NewClients()
	if err != nil {
		return err
	}
	defer c.Close()
	if err := s.members.SaveFirst(ctx); err != nil {
		return err
	}
	for i, h := range c.LeaderLast(ctx, due) {
		if err := s.kubernetes.beforeRestart(ctx, h); err != nil {
			return err
		}
		if err := s.roll(ctx, c, h, place{first: i == 0, last: i == len(due)-1}); err != nil {
			if i > 0 && !errors.As(err, new(*RolledBackError)) {
				err = &StoppedError{error: err, Done: i, Left: len(due) - i}
			}
			return engine.OnHost(h.Name, err)
		}
		h.Role = engine.Stays
	}
	return nil
}

// joinsFirst reports whether the restarts wait for a third member: each restart of one of two voters
// stops the cluster. A new member cannot join members that distrust it, or have other addresses or programs.
func (s *Roller) joinsFirst(due []*engine.Host) bool {
	const fragile = 2
	staying := s.Only(func(h *engine.Host) bool { return !h.Role.New() })
	return len(staying) == fragile && len(s.Hosts) > fragile && !slices.ContainsFunc(due, func(h *engine.Host) bool {
		return h.Serving.PeerURL != h.Want.Member.PeerURL || slices.ContainsFunc(h.Planned, func(c plan.Change) bool {
			needsOtherCA := path.Base(c.Name) == "ca.crt" && !s.acceptsNewPeers(h)
			return c.Kind == plan.Program || c.Kind == plan.Image || needsOtherCA
		})
	})
}

// restartUnhealthy restarts members that were not healthy and have everything installed: those
// that have recovered meanwhile one at a time, the others together.
func (s *Roller) restartUnhealthy(ctx context.Context) error {
	due := s.Only(func(h *engine.Host) bool { return h.Facts.RestartPending && h.Role == engine.Stays })
	if len(due) == 0 {
		return nil
	}
	c, err := s.members.NewClients()
	if err != nil {
		return err
	}
	defer c.Close()
	now := c.AskAll(ctx)
	var unhealthy, healthy []*engine.Host
	for _, h := range due {
		h.Take(plan.RestartMember)
		if now.Views[h.Name].Leader != 0 {
			healthy = append(healthy, h)
		} else {
			unhealthy = append(unhealthy, h)
		}
	}
	if err := s.members.RestartTogether(ctx, unhealthy); err != nil {
		return err
	}
	if len(healthy) > 0 {
		if err := s.checkPruned(c.AskAll(ctx).Members); err != nil {
			return err
		}
		if err := s.members.SaveFirst(ctx); err != nil {
			return err
		}
	}
	for _, h := range healthy {
		if err := s.kubernetes.beforeRestart(ctx, h); err != nil {
			return err
		}
		if err := s.kubernetes.ControlPlane().Turn(ctx, h, func() error { return c.Restart(ctx, h) }); err != nil {
			return err
		}
	}
	return nil
}

// StoppedError is the failure of one of several members that are changed one at a time.
type StoppedError struct {
	error
	Done, Left int
}

func (e *StoppedError) Unwrap() error { return e.error }

// Hint says what to do about it.
func (e *StoppedError) Hint() string {
	if lost := new(kube.LostError); errors.As(e.error, &lost) {
		return lost.Hint()
	}
	return fmt.Sprintf("%d members were changed and are running, and %d were not changed; the other members keep the quorum. "+
		"Check muster status and muster logs, correct the cause and run the same command again", e.Done, e.Left)
}

// Stopped returns an error for a member after which others were to be changed.
func Stopped(err error, done, left int) error { return &StoppedError{err, done, left} }

// place is that of a member among those that are restarted.
type place struct{ first, last bool }

// workingOn notes what must work after the restart of a member. A kube-apiserver that needs another address or CA
// cannot work before a later step.
func (s *Roller) workingOn(ctx context.Context, h *engine.Host) kube.Working {
	w := s.kubernetes.ControlPlane().WorkingOn(ctx, h)
	changesCA := slices.ContainsFunc(h.Planned, func(c plan.Change) bool { return path.Base(c.Name) == "ca.crt" })
	if changesCA || h.Serving.ClientURL != h.Want.Member.ClientURL {
		return w.OnlyAdmitted()
	}
	return w
}

func (s *Roller) roll(ctx context.Context, c *membership.Clients, h *engine.Host, at place) error {
	working := s.workingOn(ctx, h)
	now, err := c.PrepareStop(ctx, h)
	if err != nil {
		return err
	}
	if err := c.Announce(ctx, h, now); err != nil {
		return err
	}
	keeps := at.first || working.Any()
	if keeps {
		if err := keepOld(ctx, h); err != nil {
			return err
		}
	}
	// When the last member has a new release, the cluster may write data that the old one cannot read.
	final := at.last && slices.ContainsFunc(h.Planned, func(c plan.Change) bool { return c.Kind == plan.Program || c.Kind == plan.Image })
	back := rollback{was: h.Serving, working: working, first: at.first}
	served, err := s.restartChanged(ctx, h, working)
	switch {
	case err == nil && keeps:
		return forgetOld(ctx, h)
	case err == nil || ctx.Err() != nil || errors.Is(err, remote.ErrConnectionLost):
		return err
	case at.first && !served, errors.As(err, new(*kube.LostError)) && !final:
		return s.rollBack(ctx, c, h, back, err)
	}
	return err
}

// restartChanged installs the changes of a host. served reports that its member has been ready with them.
func (s *Roller) restartChanged(ctx context.Context, h *engine.Host, working kube.Working) (served bool, err error) {
	h.Take(plan.RestartMember)
	for _, do := range []func(context.Context, *engine.Host) error{s.installer.installAll, service.Restart, s.members.Ready.Await} {
		if err := do(ctx, h); err != nil {
			return false, working.Explain(ctx, err)
		}
	}
	return true, working.Await(ctx)
}

// announceMoved changes the peer URLs of members that do not serve at their old addresses. They
// cannot become ready at the new ones until the leader connects to them there.
func (s *Roller) announceMoved(ctx context.Context) error {
	moved := s.Only(func(h *engine.Host) bool {
		l, listed := s.observer.Roster.Members.Find(h.Want.Member)
		return h.Role == engine.Stays && listed && !slices.Contains(l.PeerURLs, h.Want.Member.PeerURL)
	})
	if len(moved) == 0 {
		return nil
	}
	c, err := s.members.NewClients()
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

// checkPruned asks for a new plan if a dead member is to be removed that the plan did not know.
// It counts towards the quorum, and can block every restart.
func (s *Roller) checkPruned(members planning.Members) error {
	dead, _ := members.Prune(s.members.Wanted()) // the new plan checks the quorum
	if dead == nil {
		return nil
	}
	return s.approval.allow(*dead)
}
