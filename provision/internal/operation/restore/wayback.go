package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"muster/provision/base/plural"
	"muster/provision/base/scratch"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/operation/restore/strategy"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/switchover"
	"muster/provision/internal/workstation"
	"muster/provision/remote"
	"muster/provision/snapshot"
)

// beforeDir is the directory of the cluster's backups with the states that restores have
// replaced. muster never deletes one.
const beforeDir = "before-restore"

// saveEarlier saves what an interrupted restore has replaced, if its cluster has served. This restore is about to
// overwrite the records and the programs that are needed for that.
func (s *Restore) saveEarlier(ctx context.Context) error {
	if s.plan().Inherits || !s.earlier.HasHistory {
		return nil
	}
	before := s.Before
	err := s.saveAside(ctx, s.earlier.Record)
	s.Before = before // that state is older than the one which this restore replaces
	return err
}

// SaveUnserved decides when the present state is saved. That is after the switch, if its revision is
// known and its data can be read then. Otherwise the state of a cluster without a leader is saved now,
// because it tells that revision.
func (s *Restore) SaveUnserved(ctx context.Context) error {
	begun, isResumed := s.earlier.Record, s.plan().Inherits
	switch {
	case isResumed && (begun.Unsaved != "" || begun.Recovers || !s.oldMayHaveServed()):
		s.replaced.presentDone = true
		return nil
	case s.earlier.IsUnserved() && s.plan().Saving == strategy.SaveOwn && !s.oldMayHaveServed():
		s.inheritWayBack()
		return nil
	}
	if s.replaced.later = s.presentHost(ctx); s.replaced.live {
		return nil
	}
	return s.SavePresent(ctx)
}

// oldMayHaveServed reports whether an interrupted restore has left the old members a quorum, and has had none itself.
func (s *Restore) oldMayHaveServed() bool {
	return s.earlier.IsUnserved() && 2*len(s.Only(s.hasHistory)) > len(s.Hosts)
}

func (s *Restore) hasHistory(h *engine.Host) bool {
	return hasDataNow(h) && !s.earlier.HasNoHistory(h.Facts)
}

// inheritWayBack follows a restore that has never served. Clients have last seen what that one has replaced.
func (s *Restore) inheritWayBack() {
	begun := s.earlier.Record
	s.replaced.presentDone, s.replaced.later = true, begun.Unsaved
	if !begun.Recovers { // a recovery has only saved the history that it gives up
		s.Before = begun.Before
	}
	kept := s.Only(func(h *engine.Host) bool { return phase.Back(h.Facts.Restoring) != "" })
	if s.Before == "" && begun.Unsaved == "" && len(kept) > 0 {
		s.replaced.later = kept[0].Name
	}
}

// presentHost returns a host with the present history whose data can be saved after the switch; "" for none.
func (s *Restore) presentHost(ctx context.Context) string {
	if s.plan().Saving == strategy.SaveSource {
		if held := s.supply.held; held.Host != nil {
			return held.Host.Name
		}
		return ""
	}
	seen := s.evidence(ctx)
	usesOtherDir := slices.ContainsFunc(seen.Hosts, func(h diagnosis.Host) bool { return h.OtherDataDir() != "" })
	if usesOtherDir || len(seen.Findings.With(diagnosis.RestoredByHand)) > 0 {
		return ""
	}
	for _, c := range diagnosis.Rebuild(seen.Evidence, diagnosis.Request{}).Copies {
		h := s.Hosts[slices.IndexFunc(s.Hosts, func(h *engine.Host) bool { return h.Name == c.Name })]
		isPresent := s.hasHistory(h) && !c.InMemory && c.Serves == s.replaced.live
		knowsRevision := max(c.Holds.Revision, c.Data.Revision) > 0
		if isPresent && knowsRevision &&
			datasource.CanSaveLater(ctx, s.Observer.Sources(), h, seen.Of(h.Name).Member.OrZero().View.DBSize, Room(s.Contents.Size)) {
			return c.Name
		}
	}
	return ""
}

// SaveReplaced saves the state that the restore has replaced, from the data that was moved aside. After a
// recovery that is the snapshot which the hosts have used.
func (s *Restore) SaveReplaced(ctx context.Context) error {
	begun := collector.TargetOf(s.Run).Phase().Record
	if !begun.Of(s.Contents.SHA256) || begun.ID != s.id || (s.stopped.IsZero() && s.plan().Kind != strategy.Finish) {
		return nil
	}
	held := s.supply.held
	if !begun.Recovers || held.Host == nil {
		return s.saveAside(ctx, begun)
	}
	file, contents, err := datasource.FetchSnapshot(ctx, held.Host, held.Path, s.Members.BackupDir("recover"))
	if err == nil {
		file, err = snapshot.Encrypt(ctx, file, s.Cluster.Backup.EncryptTo())
	}
	if err != nil {
		return s.warnUnsaved(ctx, err)
	}
	s.Report(engine.Note, "save", "", fmt.Sprintf("saved %s: revision %d, %s",
		file, contents.Revision, plural.Of(contents.Keys, "key")))
	return s.recordSaved(ctx, begun)
}

func (s *Restore) saveAside(ctx context.Context, begun actual.Restoring) error {
	if begun.Unsaved == "" {
		return nil
	}
	saved, complete, err := s.tools().SaveReplaced(ctx, s.Observer.Sources(), begun,
		snapshot.Place{Dir: s.Members.BackupDir(beforeDir), Recipient: s.Cluster.Backup.EncryptTo()})
	if err != nil {
		if !begun.Recovers { // the snapshot of an earlier run lacks what the old members have written since
			s.Before = ""
		}
		return s.warnUnsaved(ctx, err)
	}
	s.Before = saved.Path
	s.replaced.past.saw(saved.Revision)
	s.Ledger.Update(func(e *workstation.Ledger) { e.Revision = max(e.Revision, saved.Revision) })
	s.Report(engine.Note, "save", "", fmt.Sprintf("saved %s: revision %d, %s, from %s",
		saved.Path, saved.Revision, plural.Of(saved.Keys, "key"), saved.Member))
	if !complete {
		s.Report(engine.Warning, "save", "", "it may lack the last writes, because too few of the former members have data that can be read")
	}
	if begun.ID != s.id {
		s.noteWayBack("the state before the restore of " + begun.Begun.Local().Format(time.DateTime))
	}
	return s.recordSaved(ctx, begun)
}

// NoteWayBack is for a run that ends without a report, which would have the snapshot in Before.
func (s *Restore) NoteWayBack() {
	if s.Before != "" {
		s.noteWayBack("the replaced state")
	}
}

// LogWayBack is NoteWayBack before the hosts forget the snapshot. A job that is killed then has no report, but a log.
func (s *Restore) LogWayBack() {
	if s.Before != "" {
		s.ReportDetail("save", s.wayBack("the replaced state"))
	}
}

func (s *Restore) noteWayBack(state string) { s.Report(engine.Note, "save", "", s.wayBack(state)) }

func (s *Restore) wayBack(state string) string {
	command := snapshot.RestoreCommand(s.Before)
	if s.Copy.Is {
		command += " --copy"
	}
	return "to return to " + state + ": muster " + command
}

func (s *Restore) recordSaved(ctx context.Context, begun actual.Restoring) error {
	recorded := s.Only(func(h *engine.Host) bool { return h.Facts.Restoring.Of(begun.Snapshot) && h.Facts.Restoring.Moved })
	if len(recorded) < len(s.Hosts) && s.earlier.Phase != phase.Switched { // former members may start again, and take more writes
		return nil
	}
	return s.recordBefore(ctx, recorded)
}

func (s *Restore) recordBefore(ctx context.Context, hosts []*engine.Host) error {
	return s.On(hosts, func(h *engine.Host) error {
		state := h.Facts.Restoring
		state.Before, state.Unsaved = s.Before, ""
		return switchover.Record(ctx, h, state)
	})
}

// warnUnsaved returns only an error after which the next run can save the state.
func (s *Restore) warnUnsaved(ctx context.Context, cause error) error {
	if ctx.Err() != nil || errors.Is(cause, remote.ErrConnectionLost) {
		return cause
	}
	s.Report(engine.Warning, "save", "",
		fmt.Sprintf("the replaced state cannot be saved (%v); its data stays on the hosts, where musterd salvage can make a snapshot of it",
			cause))
	return nil
}

// judgeWayBack returns the risk if the present state cannot be saved. mayFail says that only the attempt can show that.
func (s *Restore) judgeWayBack(ctx context.Context) (mayFail bool, risk error) {
	if !slices.ContainsFunc(s.Hosts, s.hasHistory) {
		return false, nil
	}
	var size int64
	for _, h := range s.evidence(ctx).Hosts {
		size = max(size, h.Member.OrZero().View.DBSize)
	}
	if s.Cluster.Backup.EncryptTo() != "" { // it is checked before it is encrypted
		size *= 2
	}
	if err := scratch.CheckSpace(s.Members.BackupDir(beforeDir), size); err != nil {
		return true, converge.Risk(diagnosis.OnlyCopy, "the workstation has no room for a snapshot: "+err.Error())
	}
	// Without a leader only the disks can be read, and a member whose files were deleted loses its data when it stops.
	copies := diagnosis.Rebuild(s.evidence(ctx).Evidence, diagnosis.Request{}).Copies
	if !s.replaced.live && !slices.ContainsFunc(copies, func(c diagnosis.Source) bool { return !c.InMemory }) {
		return true, converge.Risk(diagnosis.OnlyCopy, "no host has data that can be read")
	}
	return s.presentHost(ctx) == "" || !s.replaced.live, nil
}

// SavePresent saves the state that the restore replaces before the switch, once, if SaveReplaced cannot. If no member
// sends a snapshot, it stops the members and reads their data. If that fails too, the operator
// decides: the data is still moved aside.
func (s *Restore) SavePresent(ctx context.Context) error {
	isDue := s.plan().Saving != strategy.SaveSource && !s.replaced.presentDone && s.replaced.later == ""
	if !isDue || !slices.ContainsFunc(s.Hosts, s.hasHistory) {
		return nil
	}
	s.replaced.presentDone, s.Before = true, ""
	dir := s.Members.BackupDir(beforeDir)
	saved, err := s.Members.Save(ctx, snapshot.Place{Dir: dir})
	switch {
	case saved != nil:
		s.Before, err = saved.Path, nil
		s.Report(engine.Warning, "save", "", fmt.Sprintf("writes after revision %d will be only in the data that is moved aside", saved.Revision))
		s.replaced.past.saw(saved.Revision)
	case ctx.Err() == nil && !errors.Is(err, snapshot.ErrPlace):
		if err := s.stopMembers(ctx); err != nil {
			return err
		}
		err = s.saveStopped(ctx, dir)
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil && s.plan().LosesWrites:
		return s.Risks.Permit(ctx, converge.Risk(diagnosis.OnlyCopy, err.Error()))
	case err != nil: // to refuse would leave an interrupted restore unfinished
		s.Report(engine.Warning, "save", "", fmt.Sprintf("the present state cannot be saved (%v); its data is only moved aside", err))
	}
	if !s.plan().Inherits {
		return nil
	}
	// The records still name the snapshot of the first run, which lacks what the old members have written since.
	return s.recordBefore(ctx, s.Only(func(h *engine.Host) bool { return s.earlier.HasSwitched(h.Facts) }))
}

func (s *Restore) saveStopped(ctx context.Context, dir string) error {
	if s.replaced.now != nil { // the logs may have grown
		s.replaced.evidence = nil
	}
	err := errors.New("no host has data that can be read")
	for _, c := range diagnosis.Rebuild(s.evidence(ctx).Evidence, diagnosis.Request{}).Copies {
		var contents snapshot.Contents
		if s.Before, contents, err = s.tools().Keep(ctx, s.Observer.Sources(), c.Name, dir); err == nil {
			s.replaced.past.saw(contents.Revision)
			s.Report(engine.Note, "save", "", fmt.Sprintf("saved %s: revision %d, %s, from %s",
				s.Before, contents.Revision, plural.Of(contents.Keys, "key"), c.Name))
			return nil
		}
	}
	return err
}

// TidyTools removes from a host what was needed to read its data.
func (s *Restore) TidyTools(ctx context.Context, h *engine.Host) error {
	if h == s.supply.held.Host {
		if err := datasource.Remove(ctx, h, datasource.WorkDir(h)); err != nil {
			return err
		}
	}
	if _, spared := s.supply.spared.Load(h); spared && s.stopped.IsZero() && !s.earlier.HasSwitched(h.Facts) {
		if _, err := h.Remote.Run(ctx, switchover.Remove(h)); err != nil {
			return err
		}
	}
	return s.tools().Tidy(ctx, h)
}
