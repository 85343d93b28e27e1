package converge

import (
	"context"
	"errors"
	"fmt"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/preflight"
	"muster/provision/internal/step/service"
	"muster/provision/plan"
	"muster/provision/remote"
	"muster/templates/shellword"
)

// moves reports whether the operation moves the data of a host. A replacement restarts no other member.
func (s *Desired) moves(h *engine.Host) bool { return h.Move != nil && len(s.Replaces) == 0 }

func (s *Planner) planDataMove(h *engine.Host) {
	if s.desired.moves(h) {
		h.Planned = append(h.Planned, plan.Change{
			Host: h.Name, Task: plan.MoveData, Action: plan.Update, Kind: plan.Directory, Name: h.Move.To,
			Details: []string{"the data moves here from " + h.Want.Member.DataDir + "; the member is stopped meanwhile"},
		})
	}
}

// checkMove refuses a new data directory that cannot take the data.
func (s *Checks) checkMove(e *preflight.Exam) error {
	if !s.desired.moves(e.Host) {
		return nil
	}
	from, to, target := e.Want.Member.DataDir, e.Move.To, e.Move.Facts
	back := ", or set dataDir: " + from
	need := s.observer.Roster.Views[e.Name].DBSize + preflight.DataMinimum
	switch free, known := target.Free["data"]; {
	case isWithin(from, to) || isWithin(to, from):
		e.Problem(fmt.Sprintf("the data cannot move from %s to %s, because one contains the other", from, to), "choose another directory"+back)
	case target.DataUnmounted:
		e.Problem(fmt.Sprintf("the disk of %s is not mounted at %s", to, target.MissingMount), "mount it"+back)
	case target.Data == actual.DataLink:
		e.Problem(to+" is a symbolic link", "set dataDir to the real directory")
	case target.Data == actual.DataFilled && (target.CopyOf == "" || target.CopyOf != e.Facts.Record.MemberID):
		e.Problem(fmt.Sprintf("the member's data is in %s, and %s is not empty", from, to), "choose an empty directory"+back)
	case target.Restrictions.Data.ReadOnly:
		e.Problem(to+" is on a read-only file system", "mount it writable"+back)
	case target.Restrictions.Data.Closed != "" && !e.Unit().IsPod():
		e.Problem(fmt.Sprintf("the user %s may not enter %s", e.Want.Account.User, target.Restrictions.Data.Closed), "allow it: chmod o+x "+target.Restrictions.Data.Closed)
	case known && free < need && target.CopyOf == "":
		e.Problem(fmt.Sprintf("%d MiB are free for %s, and the data needs %d MiB", free>>20, to, need>>20), "free disk space"+back)
	}
	return nil
}

// MoveData moves the data of a verified cluster to the directories of the inventory, one member at
// a time, and verifies the cluster again.
func (s *Roller) MoveData(ctx context.Context) error {
	due := s.Only(func(h *engine.Host) bool { return len(h.Take(plan.MoveData)) > 0 })
	if len(due) == 0 {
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
	for _, h := range c.LeaderLast(ctx, due) {
		if err := s.kubernetes.beforeRestart(ctx, h); err != nil {
			return err
		}
		if _, err = c.PrepareStop(ctx, h); err == nil {
			err = s.kubernetes.ControlPlane().Turn(ctx, h, func() error { return s.move(ctx, h) })
		}
		if err != nil {
			return engine.OnHost(h.Name, err)
		}
	}
	return s.verifier.Verify(ctx)
}

// move can be interrupted at any point. The unit decides which directory counts: until it is written
// the next run makes a new copy, and afterwards the former directory is never used.
func (s *Roller) move(ctx context.Context, h *engine.Host) error {
	from, to, id := h.DataDir(), h.Move.To, h.Facts.Record.MemberID
	if err := service.Stop(ctx, h); err != nil {
		return err
	}
	if err := h.ChangeByScript(ctx, "copied the data to "+to, hostdata.CopyData(from.Path, to, id, h.Want.Account.User, h.Want.Account.Group)); err != nil {
		return hint.Add(errors.Join(err, service.Start(ctx, h)), "the member keeps its data in "+from.Path+"; correct the cause and run muster apply again")
	}
	// No later run would look for that snapshot beside the former directory, whose data stays and has all that it has.
	snapshot := remote.Command{Label: "delete the automatic snapshot", Script: `rm -rf -- "$1"`,
		Args: []string{from.Sibling(hostdata.SafetySuffix)}}
	if _, err := h.Remote.Run(ctx, snapshot); err != nil {
		return errors.Join(err, service.Start(ctx, h))
	}
	former := from.Sibling(hostdata.ReplacedMark + id + "-" + time.Now().UTC().Format(hostdata.TimeFormat))
	left := []string{former}
	for _, earlier := range h.Facts.Aside {
		left = append(left, earlier.Path)
	}
	if err := useDataDir(h, to, nil); err != nil {
		return err
	}
	if err := observe(ctx, h, h.Want, false); err != nil {
		return err
	}
	h.MarkDataMoved(left)
	for _, do := range []func(context.Context, *engine.Host) error{s.installer.Compare, install.Unit, s.installer.InstallFiles,
		install.Backup, service.Start, s.members.Ready.Await} {
		if err := do(ctx, h); err != nil {
			return err
		}
	}
	if err := h.ChangeByScript(ctx, "renamed the former data to "+former, hostdata.EndCopy(from.Path, to, former)); err != nil {
		return err
	}
	h.Note("to delete the former data: " + shellword.Join(append([]string{"muster", "exec", h.Name, "--", "rm", "-rf"}, left...)...))
	return nil
}
