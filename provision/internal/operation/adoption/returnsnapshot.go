package adoption

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"muster/provision/base/clock"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/step/datasource"
	"muster/provision/snapshot"
)

// prepareReturn records the return, blocks writes, and has the hosts unpack the snapshot. If a first run does not
// get through these steps, the members accept writes again.
func (a transfer) prepareReturn(ctx context.Context) error {
	if a.earlier.Operation != phase.Return {
		if err := a.On(a.Hosts, func(h *engine.Host) error { return tryOld(ctx, h) }); err != nil {
			return err
		}
	}
	awaited := a.Only(func(h *engine.Host) bool { return h.Facts.Adoption.Done && !h.Facts.Adoption.Returned })
	members := a.returnMembers()
	err := a.On(awaited, func(h *engine.Host) error {
		adoption := h.Facts.Adoption
		adoption.ReturnMembers = members
		return writeAdoption(ctx, h, adoption, "recorded the return in "+h.Want.Paths.Adoption)
	})
	if err != nil {
		return err
	}
	if err = a.returning(ctx); err == nil {
		ifAwaited := func(do func(context.Context, *engine.Host) error) func(context.Context, *engine.Host) error {
			return func(ctx context.Context, h *engine.Host) error {
				if !slices.Contains(awaited, h) {
					return nil
				}
				return do(ctx, h)
			}
		}
		err = a.DoWithin(ctx, engine.EachHost("snapshot", ifAwaited(a.toMove.Transfer.Upload)),
			engine.EachHost("build", ifAwaited(a.unpackOldData)))
	}
	if err = cmp.Or(err, ctx.Err()); err == nil || a.earlier.Operation == phase.Return {
		return err
	}
	lasting, cancel := clock.Grace(ctx, a.Members.Ready.Timeout)
	defer cancel()
	return errors.Join(err, a.Unseal(lasting), a.On(awaited, func(h *engine.Host) error { return dropUnpacked(lasting, h) }))
}

// dropUnpacked gives the members their disk space back. The old data directory may be on a disk of its own.
func dropUnpacked(ctx context.Context, h *engine.Host) error {
	_, err := h.Remote.Run(ctx, hostdata.RemoveWorking(h.Facts.Adoption.DataDir))
	return err
}

// returnMembers returns the initial cluster of the old members. It must stay the same when a host is lost.
func (a transfer) returnMembers() string {
	var members []string
	for _, h := range slices.Concat(a.Hosts, a.Absent) {
		old := h.Facts.Adoption
		if old.Returning != "" && old.ReturnMembers != "" {
			return old.ReturnMembers
		}
		members = append(members, oldName(h)+"="+cmp.Or(old.PeerURL, h.Want.Member.PeerURL))
	}
	return strings.Join(members, ",")
}

// returning finds the snapshot that goes back: that of an earlier run, or a new one, for which writes
// are refused from here on.
func (a transfer) returning(ctx context.Context) error {
	var sum string
	var returned, writable bool
	for _, h := range a.Hosts {
		old, view := h.Facts.Adoption, a.Observer.Roster.Views[h.Name]
		if old.Returned || sum == "" {
			sum = old.Returning
		}
		returned = returned || old.Returned
		writable = writable || (runsNew(h) && view.Leader != 0)
	}
	if sum == "" || (writable && !returned) { // a person may have disarmed the alarm in between
		return a.Seal(ctx)
	}
	path := filepath.Join(a.moveDir(), sum+".db")
	contents, missing := snapshot.Check(ctx, path)
	if missing == nil && contents.SHA256 == sum {
		return a.moves(ctx, path, contents)
	}
	for _, h := range a.Hosts {
		if path, contents, err := datasource.FetchSnapshot(ctx, h, restore.Placed(h), a.moveDir()); err == nil && contents.SHA256 == sum {
			return a.moves(ctx, path, contents)
		}
	}
	cause := fmt.Errorf("cannot resume the return to the old members: its snapshot %s is missing or damaged, also on the hosts", path)
	return engine.Local(hint.Add(cause, "put the file back and run the same command again"))
}
