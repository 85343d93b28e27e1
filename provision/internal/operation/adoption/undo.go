package adoption

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"muster/provision/base/clock"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/membership"
	"muster/provision/remote"
)

// Guarded takes steps during which writes are refused. When one fails or is interrupted, the old
// members serve again.
func (a *Adoption) Guarded(steps ...engine.Step) func(context.Context) error {
	return func(ctx context.Context) error {
		a.Members.Ready.Blocked = true
		if a.proved() {
			a.oldCluster().askNew()
			return a.DoWithin(ctx, engine.Once("start", a.Roller.StartStopped), engine.Once("ready", a.Members.AwaitReady))
		}
		lasting, cancel := clock.Grace(ctx, a.Members.Ready.Timeout)
		defer cancel()
		var err error
		for _, step := range steps {
			within := lasting // an undo must not run beside the rest of a script
			if slices.Contains([]string{"seal", "distribute", "snapshot", "build", "ready", "compare"}, step.Name) {
				within = ctx
			}
			if err = cmp.Or(a.DoWithin(within, step), ctx.Err()); err != nil {
				break
			}
		}
		if err == nil {
			return nil
		}
		a.Report(engine.Note, "undo", "", "starting the old members again")
		if undone := a.Undo(lasting); undone != nil {
			return hint.Add(errors.Join(err, fmt.Errorf("return to the old members: %w", undone)), "run muster adopt --undo to try again")
		}
		var failed engine.Errors
		if !errors.As(err, &failed) {
			failed = engine.Errors{{Step: "move", Host: engine.HostOf(err), Err: err}}
		}
		for _, e := range failed {
			e.Err = &UndoneError{e.Err}
		}
		return failed
	}
}

// UndoneError is a move that failed and was undone.
type UndoneError struct{ error }

func (e *UndoneError) Unwrap() error { return e.error }

// Hint says what to do about it.
func (e *UndoneError) Hint() string {
	return "the old members are running again with all their data; correct the cause and run muster adopt again"
}

// Undo starts the old members again and has them take writes. Once new members
// have taken writes, these go with them: see returnAll.
func (a *Adoption) Undo(ctx context.Context) error {
	done := a.Only(func(h *engine.Host) bool { return h.Facts.Adoption.Done })
	if len(done) > 0 && !a.InPlace() {
		return a.transfer().returnAll(ctx)
	}
	if a.Undoes && a.proved() {
		if err := a.On(a.Hosts, func(h *engine.Host) error { return a.Finish(ctx, h) }); err != nil {
			return err
		}
		return hint.Add(errors.New("the new members have taken writes, so the adoption must end before it can be undone"), "run muster status")
	}
	if err := a.transfer().checkDone(ctx, done); err != nil {
		return err
	}
	if err := a.On(done, func(h *engine.Host) error { return fetchOldImage(ctx, h) }); err != nil {
		return err
	}
	a.oldCluster().askOld()
	c, err := a.Members.NewClients()
	if err != nil {
		return err
	}
	defer c.Close()
	begun := a.Only(func(h *engine.Host) bool { return h.Facts.Adoption.Begun() })
	if err := a.On(begun, func(h *engine.Host) error { return undo(ctx, h) }); err != nil {
		return err
	}
	if err := a.transfer().awaitOld(ctx, c); err != nil {
		return err
	}
	for _, h := range c.LeaderLast(ctx, done) {
		if err := a.transfer().undoDone(ctx, c, h); err != nil {
			return engine.OnHost(h.Name, err)
		}
	}
	if !a.InPlace() {
		if err := a.transfer().forget(ctx); err != nil {
			return err
		}
		if err := membership.AllowWrites(ctx, c, a.Hosts...); err != nil {
			return fmt.Errorf("allow writes on the old members: %w", err)
		}
		a.Members.Ready.Blocked = false
		a.Changed("undo", "the old members accept writes again")
	}
	if err := a.On(a.Only(a.examination().onlyPrepared), func(h *engine.Host) error { return uninstall(ctx, h, a.oldCluster().adoption(h).Unit) }); err != nil {
		return err
	}
	return a.On(slices.Concat(begun, done), func(h *engine.Host) error { return leave(ctx, h) })
}

// checkDone refuses to give members back whose old etcd could not go on with their data. Only kubeadm's pod uses
// the same certificate files as muster's, so only that fits after any renewal.
func (a transfer) checkDone(ctx context.Context, done []*engine.Host) error {
	const elsewhere = "keep operating the cluster with muster, or save it with muster backup and restore the snapshot with the old installer"
	for _, h := range a.Hosts {
		old, why := h.Facts.Adoption, ""
		switch version := a.Observer.Roster.Views[h.Name].Version; {
		case len(done) > 0 && old == (actual.Adoption{}) && h.Facts.Record.ClusterID != "":
			cause := fmt.Errorf("%s has joined after the adoption, so it has no old member to return to", h.Name)
			return hint.Add(cause, fmt.Sprintf("run muster remove %s first, and remove the host from the inventory", h.Name))
		case len(done) < len(a.Hosts):
		case old.Manifest == "":
			why = "the adoption has ended, and only a pod of kubeadm can take its member back after that"
		case h.Facts.MemberFile != "":
			why = "its server has been changed to musterd"
		case version == "":
			return hint.Add(fmt.Errorf("%s: the version of the member is unknown", h.Name), "run muster status")
		case minorOf(version) != minorOf(old.Version):
			why = fmt.Sprintf("the member runs etcd %s, whose data the old %s cannot read", version, old.Version)
		case old.DataDir != h.Want.Member.DataDir, old.PeerURL != h.Serving.PeerURL:
			why = "its data directory or its address has changed since the adoption"
		}
		if why != "" {
			return hint.Add(fmt.Errorf("%s cannot go back to its old etcd: %s", h.Name, why), elsewhere)
		}
	}
	return a.On(done, func(h *engine.Host) error { return tryOld(ctx, h) })
}

// minorOf returns 3.5 for 3.5.21.
func minorOf(version string) string { return strings.TrimSuffix(version, path.Ext(version)) }

// undoDone gives a serving member that has kept its data back to the old etcd, while the others have a quorum.
func (a transfer) undoDone(ctx context.Context, c *membership.Clients, h *engine.Host) error {
	if _, err := c.PrepareStop(ctx, h); err != nil {
		return err
	}
	adoption := h.Facts.Adoption
	adoption.Done = false // or a later adopt would leave out a member that this run has stopped
	if err := writeAdoption(ctx, h, adoption, "recorded that the member goes back to the old etcd"); err != nil {
		return err
	}
	if err := undo(ctx, h); err != nil {
		return err
	}
	a.oldCluster().askOld()
	return a.awaitOld(ctx, c)
}

// undo has the old member started again in place of the new one.
func undo(ctx context.Context, h *engine.Host) error {
	old := h.Facts.Adoption
	if err := stopNew(ctx, h); err != nil {
		return err
	}
	if old.InPlace && old.Owner != "" {
		if err := changeDataOwner(ctx, h, old.DataDir, old.Owner); err != nil {
			return err
		}
	}
	if isWithin(path.Dir(h.Want.Member.DataDir), old.DataDir) { // Prepare has opened it, which some versions of etcd refuse
		if _, err := h.Remote.Run(ctx, remote.Command{Label: "close " + old.DataDir, Script: `chmod 0700 "$1"`, Args: []string{old.DataDir}}); err != nil {
			return err
		}
	}
	if err := bringDataBack(ctx, h); err != nil {
		return err
	}
	return startOld(ctx, h, old)
}

// bringDataBack gives the old member its data back where the new one had the same
// directory.
func bringDataBack(ctx context.Context, h *engine.Host) error {
	dir, aside := h.Facts.Adoption.DataDir, h.Facts.Restoring.Aside
	if dir != h.Want.Member.DataDir || aside == "" {
		return nil
	}
	return h.ChangeByScript(ctx, "moved the data of the old member back to "+dir, hostdata.MoveBack(dir, aside, asideNow(dir)))
}

// asideNow returns a new name for the data in a directory.
func asideNow(dir string) string {
	return dir + hostdata.RestoreMark + time.Now().UTC().Format(hostdata.TimeFormat)
}

// dropNewMember moves the data of a stopped new member aside, and removes what would create it again.
func dropNewMember(ctx context.Context, h *engine.Host) error {
	ownDir := !h.Facts.Adoption.InPlace && h.Facts.Adoption.DataDir != h.Want.Member.DataDir
	wasCreated := h.Facts.Restoring.Adopts || h.Facts.Data == actual.DataFilled
	if dir := h.Want.Member.DataDir; ownDir && wasCreated {
		if _, err := h.Remote.Run(ctx, hostdata.Move(dir, asideNow(dir))); err != nil {
			return err
		}
		h.MarkData(actual.DataAbsent)
	}
	if err := datasource.Remove(ctx, h, h.Want.Paths.Guard, h.Want.Paths.Environment, h.Want.Paths.Restoring); err != nil {
		return err
	}
	h.MarkRestoring(actual.Restoring{})
	return nil
}

// forgetAdoption removes what says that the host is being taken over, or is a
// member of a cluster of ours.
func forgetAdoption(ctx context.Context, h *engine.Host) error {
	if err := dropNewMember(ctx, h); err != nil {
		return err
	}
	err := h.Change(ctx, "removed "+h.Want.Paths.Adoption, func(ctx context.Context) error {
		return datasource.Remove(ctx, h, h.Want.Paths.Record, restore.Placed(h), h.Want.Paths.Adoption)
	})
	if err == nil {
		h.MarkAdoption(actual.Adoption{})
		h.MarkRecord(actual.Record{})
	}
	return err
}
