package converge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"muster/provision/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/host/supervisor"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/switchover"
	"muster/provision/plan"
	"muster/provision/remote"
)

// noQuorum returns the error of a replacement that the cluster cannot agree on.
func (s *Surveyor) noQuorum() error {
	err := errors.New("no member answers, and without a majority no member can be replaced")
	f, found := s.observer.Findings.Having(diagnosis.LostQuorum).First()
	if !found {
		f, found = s.observer.Findings.First()
	}
	if !found {
		return hint.Add(err, "run muster status")
	}
	return hint.Add(fmt.Errorf("%w: %s: %s", err, f.Where, f.What), f.Remedy)
}

// cannotAsk returns the error of a replacement without a valid client certificate.
func (s *Surveyor) cannotAsk(cause error) error {
	err := fmt.Errorf("ask the members: %w", cause)
	if len(s.desired.Bundle.CA) == 0 {
		return hint.Add(err, "set pki.dir to the directory that the cluster was created with, or run muster certs recover")
	}
	return hint.Add(err, "run muster certs renew, then this command again")
}

// markReplaced finds the members to replace, whose data is lost, useless or wrong. It finds none
// where the member is healthy or is the new one already.
func (s *Surveyor) markReplaced() error {
	if len(s.Replaces) > 0 && len(s.observer.Roster.Members) == 0 {
		return s.noQuorum()
	}
	s.wrongData = map[string]uint64{}
	for _, h := range s.Only(func(h *engine.Host) bool { return slices.Contains(s.Replaces, h.Name) }) {
		l, listed := s.observer.Roster.Members.Find(h.Want.Member)
		record := h.Facts.Record
		hasData := h.Facts.Data == actual.DataFilled
		replace := func() {
			h.Role = engine.Replaced
			s.members.Replaced = append(s.members.Replaced, l.ID)
			i := slices.IndexFunc(s.observer.Roster.Members, func(m planning.Listed) bool { return m.ID == l.ID })
			s.observer.Roster.Members[i].Replaced, s.observer.Roster.Members[i].Alive = true, false
		}
		_, wrong := s.observer.Findings.With(diagnosis.DataDiffers).About(h.Name)
		_, lost := s.observer.Findings.Lost(h.Name)
		switch {
		case listed && l.Alive && (wrong || lost): // a member goes on with deleted files
			s.wrongData[h.Name] = l.ID
			replace()
		case listed && l.Alive:
			h.Warn(fmt.Sprintf("the member on %s is healthy (%x), so there is nothing to replace", h.Name, l.ID))
		case listed && s.observer.hadData(h, l) && (!hasData || lost || record.MemberID == fmt.Sprintf("%x", l.ID)):
			replace()
		case s.observer.Readings.Of(h.Name).Facts.OrZero().Unfinished.Lost: // its restore has removed the IDs from the record
			h.Role = engine.Replaced
		case hasData && (record.MemberID != "" || listed && lost) || !hasData && record.ClusterID != "":
			h.Role = engine.Replaced // the member of this data is not in the list any more
		}
	}
	return nil
}

// ConnectPresent connects to the hosts. Those that cannot be reached are left out, except the
// ones to replace: the cluster can get new members while others are lost.
func (s *Omissions) ConnectPresent(ctx context.Context) error {
	failed := make([]error, len(s.Hosts))
	all := s.Hosts
	err := s.On(all, func(h *engine.Host) error {
		err := engine.Connect(ctx, h)
		if err == nil || slices.Contains(s.Replaces, h.Name) || ctx.Err() != nil {
			return err
		}
		failed[slices.Index(all, h)] = err
		return nil
	})
	if err != nil {
		return err
	}
	for i, h := range all {
		if failed[i] != nil {
			s.LeaveOut(h, fmt.Sprintf("this host is left out, because it cannot be reached: %v", failed[i]))
		}
	}
	return nil
}

// leaveOutLost leaves out the hosts that have lost their data and are not to be replaced now.
func (s *Surveyor) leaveOutLost() {
	if len(s.Replaces) == 0 {
		return
	}
	for _, h := range s.Hosts {
		l, listed := s.observer.Roster.Members.Find(h.Want.Member)
		isDead := listed && s.observer.hadData(h, l) && !l.Alive
		if isDead && h.Facts.Data != actual.DataFilled && !slices.Contains(s.Replaces, h.Name) {
			s.observer.Roster.Members[slices.IndexFunc(s.observer.Roster.Members,
				func(m planning.Listed) bool { return m.ID == l.ID })].Ignored = true
			s.LeaveOut(h, fmt.Sprintf("this host is left out, because its data is lost; run muster replace %s for it, too", h.Name))
		}
	}
}

// MakeRoom prepares the host of a replaced member for the new one: it removes the old IDs from
// the record and moves the data aside. It deletes nothing.
func MakeRoom(ctx context.Context, h *engine.Host) error {
	if h.Role != engine.Replaced {
		return nil
	}
	if h.Facts.Unit.Loaded { // it may exit again and again
		_, err := h.Remote.Run(ctx, remote.Command{
			Label: "stop " + h.Unit().Title(), Functions: supervisor.Functions(h.Want), Script: "unit_stop",
		})
		if err != nil {
			return err
		}
	}
	if h.Facts.Restoring.Snapshot != "" { // the new member joins, and must not start from the snapshot
		forget := remote.Command{Label: "remove " + h.Want.Paths.Environment, Script: `rm -f -- "$1"`, Args: []string{h.Want.Paths.Environment}}
		if _, err := h.Remote.Run(ctx, forget); err != nil {
			return err
		}
	}
	for range h.Take(plan.MoveDataAside) {
		dir, to := h.Want.Member.DataDir, aside(h)
		if err := h.ChangeByScript(ctx, fmt.Sprintf("renamed the data in %s to %s", dir, path.Base(to)), hostdata.Move(dir, to)); err != nil {
			return err
		}
		h.MarkData(actual.DataAbsent)
	}
	if err := install.PlannedDataDirectory(ctx, h); err != nil {
		return err
	}
	h.MarkStopped()
	h.Take(plan.ClearIDs)
	record := h.Facts.Record
	record.ClusterID, record.MemberID = "", ""
	if err := install.Record(ctx, h, record, "removed the cluster ID and the member ID from "+h.Want.Paths.Record); err != nil {
		return err
	}
	if len(h.Take(plan.ForgetRestore)) == 0 {
		return nil
	}
	return switchover.Forget(ctx, h)
}

// aside returns where the data of a replaced member goes. A restore brings earlier member IDs back,
// so the ID alone may name an earlier copy.
func aside(h *engine.Host) string {
	var taken []string
	for _, earlier := range h.Facts.Aside {
		taken = append(taken, earlier.Path)
	}
	// An interrupted restore has taken the ID out of the record.
	return h.DataDir().Unused(hostdata.ReplacedMark+cmp.Or(h.Facts.Record.MemberID, "unknown"), taken)
}
