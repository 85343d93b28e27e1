package shared

import (
	"context"
	"fmt"
	"slices"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/service"
)

// StoppedMembers are those that ran before a recovery. If they served, it has also blocked their writes.
type StoppedMembers struct {
	Hosts  []*engine.Host
	Served bool
}

// StartAgain undoes the stop after a failure, unless the switch has begun. It also works after the operator has interrupted.
func (m StoppedMembers) StartAgain(ctx context.Context, members *membership.Cluster) {
	if len(m.Hosts) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), members.Ready.Timeout)
	defer cancel()
	// The record of the switch may have reached a host although its write has failed.
	err := members.On(members.Hosts, func(h *engine.Host) error { return converge.ReadFactsWithoutBinaries(ctx, h) })
	if err != nil || slices.ContainsFunc(members.Hosts, func(h *engine.Host) bool { return h.Facts.Restoring.Recovers }) {
		return
	}
	down := slices.DeleteFunc(m.Hosts, func(h *engine.Host) bool { return h.Facts.MemberRuns() })
	if len(down) == 0 {
		return
	}
	members.Report(engine.Note, "stop", "", "no data was replaced; starting the members again")
	err = members.On(down, func(h *engine.Host) error { return service.Start(ctx, h) })
	if err == nil && m.Served {
		err = LiftSeal(ctx, members)
	}
	if err != nil {
		members.Report(engine.Warning, "stop", "",
			fmt.Sprintf("the members may still be stopped, or refuse writes (%v); run muster status", err))
	}
}

// LiftSeal allows the writes that a recovery has blocked.
func LiftSeal(ctx context.Context, members *membership.Cluster) error {
	c, err := members.NewClients()
	if err != nil {
		return err
	}
	defer c.Close()
	members.Ready.Blocked = false
	return membership.AllowWrites(ctx, c, members.Hosts...)
}

// UseClient lets an operation ask the members, if the workstation has the certificates for that.
func UseClient(s *converge.State) {
	if ca, client, err := s.PKI.OpenClient(); err == nil {
		s.Members.CA, s.Members.Client = ca, client
	}
}
