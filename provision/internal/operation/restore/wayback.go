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
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/switchover"
	"muster/provision/internal/workstation"
	"muster/provision/remote"
	"muster/provision/snapshot"
)

// rollback saves the state that a restore replaces.
type rollback struct {
	*engine.Run
	members  *membership.Cluster
	copy     *converge.Copy
	risks    *converge.Risks
	observer *converge.Observer
	ledger   *converge.Ledger
	past     *Past
	tools    *datasource.Reader
	snapshot *Snapshot
	plan     *restorePlan
	evidence *evidence
	replaced *replaced
	downtime *downtime

	// before is the snapshot of the state that is replaced; empty if none was saved.
	before string
	// later is a host with the replaced history, if that is saved after the switch.
	later string
	// presentDone reports that savePresent has done what it can.
	presentDone bool
}

// beforeDir is the directory of the cluster's backups with the states that restores have
// replaced. muster never deletes one.
const beforeDir = "before-restore"

// saveEarlier saves what an interrupted restore has replaced, if its cluster has served. This restore is about to
// overwrite the records and the programs that are needed for that.
func (s *rollback) saveEarlier(ctx context.Context) error {
	if s.plan.course().Inherits || !s.plan.earlier.HasHistory {
		return nil
	}
	before := s.before
	err := s.saveAside(ctx, s.plan.earlier.Record)
	s.before = before // that state is older than the one which this restore replaces
	return err
}

// saveUnserved decides when the present state is saved. That is after the switch, if its revision is
// known and its data can be read then. Otherwise the state of a cluster without a leader is saved now,
// because it tells that revision.
func (s *rollback) saveUnserved(ctx context.Context) error {
	begun, isResumed := s.plan.earlier.Record, s.plan.course().Inherits
	switch {
	case isResumed && (begun.Unsaved != "" || begun.Recovers || !s.plan.oldMayHaveServed()):
		s.presentDone = true
		return nil
	case s.plan.earlier.IsUnserved() && s.plan.course().Saving == strategy.SaveOwn && !s.plan.oldMayHaveServed():
		s.inheritWayBack()
		return nil
	}
	if s.later = s.presentHost(ctx); s.replaced.live {
		return nil
	}
	return s.savePresent(ctx)
}

// inheritWayBack follows a restore that has never served. Clients have last seen what that one has replaced.
func (s *rollback) inheritWayBack() {
	begun := s.plan.earlier.Record
	s.presentDone, s.later = true, begun.Unsaved
	if !begun.Recovers { // a recovery has only saved the history that it gives up
		s.before = begun.Before
	}
	kept := s.Only(func(h *engine.Host) bool { return phase.Back(h.Facts.Restoring) != "" })
	if s.before == "" && begun.Unsaved == "" && len(kept) > 0 {
		s.later = kept[0].Name
	}
}

// presentHost returns a host with the present history whose data can be saved after the switch; "" for none.
func (s *rollback) presentHost(ctx context.Context) string {
	if s.plan.course().Saving == strategy.SaveSource {
		if held := s.snapshot.held; held.Host != nil {
			return held.Host.Name
		}
		return ""
	}
	seen := s.evidence.read(ctx)
	usesOtherDir := slices.ContainsFunc(seen.Hosts, func(h diagnosis.Host) bool { return h.OtherDataDir() != "" })
	if usesOtherDir || len(seen.Findings.With(diagnosis.RestoredByHand)) > 0 {
		return ""
	}
	for _, c := range diagnosis.Rebuild(seen.Evidence, diagnosis.Request{}).Copies {
		h := s.Hosts[slices.IndexFunc(s.Hosts, func(h *engine.Host) bool { return h.Name == c.Name })]
		isPresent := s.plan.hasHistory(h) && !c.InMemory && c.Serves == s.replaced.live
		knowsRevision := max(c.Holds.Revision, c.Data.Revision) > 0
		if isPresent && knowsRevision &&
			datasource.CanSaveLater(ctx, s.observer.Sources(), h, seen.Of(h.Name).Member.OrZero().View.DBSize,
				Room(s.snapshot.Contents.Size)) {
			return c.Name
		}
	}
	return ""
}

// saveReplaced saves the state that the restore has replaced, from the data that was moved aside. After a
// recovery that is the snapshot which the hosts have used.
func (s *rollback) saveReplaced(ctx context.Context) error {
	begun := collector.TargetOf(s.Run).Phase().Record
	if !begun.Of(s.snapshot.Contents.SHA256) || begun.ID != s.plan.id ||
		(s.downtime.stopped.IsZero() && s.plan.course().Kind != strategy.Finish) {
		return nil
	}
	held := s.snapshot.held
	if !begun.Recovers || held.Host == nil {
		return s.saveAside(ctx, begun)
	}
	file, contents, err := datasource.FetchSnapshot(ctx, held.Host, held.Path, s.members.BackupDir("recover"))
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

func (s *rollback) saveAside(ctx context.Context, begun actual.Restoring) error {
	if begun.Unsaved == "" {
		return nil
	}
	saved, complete, err := s.tools.SaveReplaced(ctx, s.observer.Sources(), begun,
		snapshot.Place{Dir: s.members.BackupDir(beforeDir), Recipient: s.Cluster.Backup.EncryptTo()})
	if err != nil {
		if !begun.Recovers { // the snapshot of an earlier run lacks what the old members have written since
			s.before = ""
		}
		return s.warnUnsaved(ctx, err)
	}
	s.before = saved.Path
	s.past.saw(saved.Revision)
	s.ledger.Update(func(e *workstation.Ledger) { e.Revision = max(e.Revision, saved.Revision) })
	s.Report(engine.Note, "save", "", fmt.Sprintf("saved %s: revision %d, %s, from %s",
		saved.Path, saved.Revision, plural.Of(saved.Keys, "key"), saved.Member))
	if !complete {
		s.Report(engine.Warning, "save", "", "it may lack the last writes, because too few of the former members have data that can be read")
	}
	if begun.ID != s.plan.id {
		s.noteWayBack("the state before the restore of " + begun.Begun.Local().Format(time.DateTime))
	}
	return s.recordSaved(ctx, begun)
}

// noteReplaced is for a run that ends without a report, which would have the snapshot in Before.
func (s *rollback) noteReplaced() {
	if s.before != "" {
		s.noteWayBack("the replaced state")
	}
}

// logWayBack is noteReplaced before the hosts forget the snapshot. A job that is killed then has no report, but a log.
func (s *rollback) logWayBack() {
	if s.before != "" {
		s.ReportDetail("save", s.wayBack("the replaced state"))
	}
}

func (s *rollback) noteWayBack(state string) { s.Report(engine.Note, "save", "", s.wayBack(state)) }

func (s *rollback) wayBack(state string) string {
	command := snapshot.RestoreCommand(s.before)
	if s.copy.Is {
		command += " --copy"
	}
	return "to return to " + state + ": muster " + command
}

func (s *rollback) recordSaved(ctx context.Context, begun actual.Restoring) error {
	recorded := s.Only(func(h *engine.Host) bool { return h.Facts.Restoring.Of(begun.Snapshot) && h.Facts.Restoring.Moved })
	if len(recorded) < len(s.Hosts) && s.plan.earlier.Phase != phase.Switched { // former members may start again, and take more writes
		return nil
	}
	return s.recordBefore(ctx, recorded)
}

func (s *rollback) recordBefore(ctx context.Context, hosts []*engine.Host) error {
	return s.On(hosts, func(h *engine.Host) error {
		state := h.Facts.Restoring
		state.Before, state.Unsaved = s.before, ""
		return switchover.Record(ctx, h, state)
	})
}

// warnUnsaved returns only an error after which the next run can save the state.
func (s *rollback) warnUnsaved(ctx context.Context, cause error) error {
	if ctx.Err() != nil || errors.Is(cause, remote.ErrConnectionLost) {
		return cause
	}
	s.Report(engine.Warning, "save", "",
		fmt.Sprintf("the replaced state cannot be saved (%v); its data stays on the hosts, where musterd salvage can make a snapshot of it",
			cause))
	return nil
}

// judgeWayBack returns the risk if the present state cannot be saved. mayFail says that only the attempt can show that.
func (s *rollback) judgeWayBack(ctx context.Context) (mayFail bool, risk error) {
	if !slices.ContainsFunc(s.Hosts, s.plan.hasHistory) {
		return false, nil
	}
	var size int64
	for _, h := range s.evidence.read(ctx).Hosts {
		size = max(size, h.Member.OrZero().View.DBSize)
	}
	if s.Cluster.Backup.EncryptTo() != "" { // it is checked before it is encrypted
		size *= 2
	}
	if err := scratch.CheckSpace(s.members.BackupDir(beforeDir), size); err != nil {
		return true, converge.Risk(diagnosis.OnlyCopy, "the workstation has no room for a snapshot: "+err.Error())
	}
	// Without a leader only the disks can be read, and a member whose files were deleted loses its data when it stops.
	copies := diagnosis.Rebuild(s.evidence.read(ctx).Evidence, diagnosis.Request{}).Copies
	if !s.replaced.live && !slices.ContainsFunc(copies, func(c diagnosis.Source) bool { return !c.InMemory }) {
		return true, converge.Risk(diagnosis.OnlyCopy, "no host has data that can be read")
	}
	return s.presentHost(ctx) == "" || !s.replaced.live, nil
}

// savePresent saves the state that the restore replaces before the switch, once, if saveReplaced cannot. If no member
// sends a snapshot, it stops the members and reads their data. If that fails too, the operator
// decides: the data is still moved aside.
func (s *rollback) savePresent(ctx context.Context) error {
	isDue := s.plan.course().Saving != strategy.SaveSource && !s.presentDone && s.later == ""
	if !isDue || !slices.ContainsFunc(s.Hosts, s.plan.hasHistory) {
		return nil
	}
	s.presentDone, s.before = true, ""
	dir := s.members.BackupDir(beforeDir)
	saved, err := s.members.Save(ctx, snapshot.Place{Dir: dir})
	switch {
	case saved != nil:
		s.before, err = saved.Path, nil
		s.Report(engine.Warning, "save", "", fmt.Sprintf("writes after revision %d will be only in the renamed old data", saved.Revision))
		s.past.saw(saved.Revision)
	case ctx.Err() == nil && !errors.Is(err, snapshot.ErrPlace):
		if err := s.downtime.stopMembers(ctx); err != nil {
			return err
		}
		err = s.saveStopped(ctx, dir)
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil && s.plan.course().LosesWrites:
		return s.risks.Permit(ctx, converge.Risk(diagnosis.OnlyCopy, err.Error()))
	case err != nil: // to refuse would leave an interrupted restore unfinished
		s.Report(engine.Warning, "save", "", fmt.Sprintf("the present state cannot be saved (%v); its data is only renamed", err))
	}
	if !s.plan.course().Inherits {
		return nil
	}
	// The records still name the snapshot of the first run, which lacks what the old members have written since.
	return s.recordBefore(ctx, s.Only(func(h *engine.Host) bool { return s.plan.earlier.HasSwitched(h.Facts) }))
}

func (s *rollback) saveStopped(ctx context.Context, dir string) error {
	if s.replaced.now != nil { // the logs may have grown
		s.evidence.seen = nil
	}
	err := errors.New("no host has data that can be read")
	for _, c := range diagnosis.Rebuild(s.evidence.read(ctx).Evidence, diagnosis.Request{}).Copies {
		var contents snapshot.Contents
		if s.before, contents, err = s.tools.Keep(ctx, s.observer.Sources(), c.Name, dir); err == nil {
			s.past.saw(contents.Revision)
			s.Report(engine.Note, "save", "", fmt.Sprintf("saved %s: revision %d, %s, from %s",
				s.before, contents.Revision, plural.Of(contents.Keys, "key"), c.Name))
			return nil
		}
	}
	return err
}
