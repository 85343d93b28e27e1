package adoption

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/service"
	"muster/provision/remote"
)

// TakeOver starts the new members with the data of the old ones, one at a
// time and only while the others have a quorum: stopped members first, the
// leader last. A member that does not start is rolled back to the old etcd.
func (a *Adoption) TakeOver(ctx context.Context) error {
	due := a.Only(func(h *engine.Host) bool { return !h.Facts.Adoption.Done })
	if len(due) == 0 {
		return nil
	}
	c, err := a.Members.NewClients()
	if err != nil {
		return err
	}
	defer c.Close()
	if err := a.Members.SaveFirst(ctx); err != nil {
		return err
	}
	order := c.LeaderLast(ctx, due)
	now := c.Ask(ctx, a.Hosts, nil)
	slices.SortStableFunc(order, func(x, y *engine.Host) int { return down(now, y) - down(now, x) })
	for i, h := range order {
		if err := a.transfer().takeOver(ctx, c, h); err != nil {
			if i > 0 {
				err = converge.Stopped(err, i, len(order)-i)
			}
			return engine.OnHost(h.Name, err)
		}
	}
	return nil
}

func down(now membership.Roster, h *engine.Host) int {
	if now.Views[h.Name].Leader == 0 {
		return 1
	}
	return 0
}

func (a transfer) takeOver(ctx context.Context, c *membership.Clients, h *engine.Host) error {
	if _, err := c.PrepareStop(ctx, h); err != nil {
		return err
	}
	adoption := a.oldCluster().adoption(h)
	if err := writeAdoption(ctx, h, adoption, "recorded how to start the old etcd in "+h.Want.Paths.Adoption); err != nil {
		return err
	}
	working := a.Kubernetes.ControlPlane().WorkingOn(ctx, h)
	if a.examination().whyNewCA() != "" {
		working = working.OnlyAdmitted()
	}
	err := a.succeed(ctx, h, adoption)
	if err == nil {
		err = working.Await(ctx)
	}
	if err == nil {
		adoption.Done = true
		return writeAdoption(ctx, h, adoption, "recorded that the member was adopted")
	}
	if ctx.Err() != nil || errors.Is(err, remote.ErrConnectionLost) {
		return err
	}
	return returnToOld(ctx, h, err)
}

// succeed stops the old member and starts the new one with its data.
func (a transfer) succeed(ctx context.Context, h *engine.Host, old actual.Adoption) error {
	if err := stopOld(ctx, h, old); err != nil {
		return err
	}
	if err := changeDataOwner(ctx, h, old.DataDir, h.Want.Account.User+":"+h.Want.Account.Group); err != nil {
		return err
	}
	if err := install.Unit(ctx, h); err != nil {
		return err
	}
	if err := service.Start(ctx, h); err != nil {
		return err
	}
	return a.Members.Ready.Await(ctx, h)
}

// RolledBackError reports a rollback: the new member of a host did not start, and
// the old one was started again.
type RolledBackError struct {
	Host  string
	Cause error
	// Journal is the log of the new member, oldest line first.
	Journal []string
}

func (e *RolledBackError) Error() string {
	return fmt.Sprintf("%v; the old etcd on %s was started again", e.Cause, e.Host)
}

func (e *RolledBackError) Unwrap() error { return e.Cause }

// Hint says what to do about it.
func (e *RolledBackError) Hint() string {
	if lost := new(kube.LostError); errors.As(e.Cause, &lost) {
		return "no data was lost; " + lost.Hint()
	}
	return "no data was lost; correct the flags or the binary in the inventory and run muster adopt again"
}

// returnToOld starts the old member again, with the data that it had.
func returnToOld(ctx context.Context, h *engine.Host, cause error) error {
	failure := &RolledBackError{Host: h.Name, Cause: cause, Journal: service.Journal(ctx, h)}
	if err := undo(ctx, h); err != nil {
		return errors.Join(failure, err)
	}
	return errors.Join(failure, forgetAdoption(ctx, h))
}

func writeAdoption(ctx context.Context, h *engine.Host, want actual.Adoption, sentence string) error {
	if want == h.Facts.Adoption {
		return nil
	}
	line, err := json.Marshal(want)
	if err != nil {
		return fmt.Errorf("%s: record the adoption: %w", h.Name, err)
	}
	err = h.Change(ctx, sentence, func(ctx context.Context) error {
		return h.Remote.WriteFile(ctx, remote.File{Path: h.Want.Paths.Adoption, Mode: 0o644, Owner: "root", Group: "root"}, append(line, '\n'))
	})
	if err == nil {
		h.MarkAdoption(want)
	}
	return err
}
