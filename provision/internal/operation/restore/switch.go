package restore

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"sync"
	"time"

	"muster/provision/base/clock"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/switchover"
	"muster/provision/remote"
)

// Switch stops the old members, and puts the new data and programs in their place.
type Switch struct {
	*engine.Run
	members   *membership.Cluster
	tools     *datasource.Reader
	snapshot  *Snapshot
	plan      *restorePlan
	replaced  *replaced
	downtime  *downtime
	rollback  *rollback
	authority *authority
	builder   *Builder

	// spared has the hosts that spare has handled.
	spared sync.Map
}

// stop stops every member whose data is not the snapshot's, and records the restore on those hosts. From
// here until the members start again there is no cluster. All hosts have the record before the first one
// loses its data, so a host without it is a new machine.
func (s *Switch) stop(ctx context.Context) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	running := s.Only(func(h *engine.Host) bool { return h.Facts.MemberRuns() })
	stopping, cancel := clock.Grace(ctx, s.members.Ready.Timeout)
	defer cancel()
	if err := cmp.Or(s.downtime.stopMembers(stopping), ctx.Err()); err != nil {
		if s.replaced.live && !s.plan.earlier.Blocks() {
			s.downtime.startAgain(stopping, running)
		}
		return err
	}
	return s.On(s.plan.due(), func(h *engine.Host) error { return s.note(ctx, h) })
}

// note records the restore on a host whose member is stopped, with the place for its old data.
func (s *Switch) note(ctx context.Context, h *engine.Host) error {
	state := h.Facts.Restoring
	if !state.Of(s.snapshot.Contents.SHA256) || state.ID != s.plan.id {
		state = s.restoring()
	}
	if state.Aside == "" {
		filled, err := hasData(ctx, h)
		if err != nil {
			return err
		}
		if filled {
			state.Aside = h.DataDir().Sibling(AsideMark + state.Begun.Format(AsideTime))
		}
	}
	state.Unsaved = cmp.Or(state.Unsaved, s.rollback.later) // the old members may have served since the first run has saved them
	if state.ID != h.Facts.Restoring.ID && state.Members != "" {
		state.Back = s.plan.earlier.NextBack(h.Facts, state.Aside)
	}
	if state == h.Facts.Restoring {
		return nil
	}
	return switchover.Record(ctx, h, state)
}

// AsideMark is in the names of data that a restore has put aside, and AsideTime is how the time is
// written behind it.
const (
	AsideMark = hostdata.RestoreMark
	AsideTime = hostdata.TimeFormat
)

// PutAside has the member begin with the snapshot when it starts next, and moves the old data aside.
// The order matters: whenever the data is gone, a start creates the member from the
// snapshot, and never from nothing.
func (s *Switch) PutAside(ctx context.Context, h *engine.Host) error {
	if !s.plan.getsData(h) {
		return nil
	}
	if s.plan.course().Sealed {
		if err := s.note(ctx, h); err != nil {
			return err
		}
	}
	server, err := s.builder.serverOf(ctx, h)
	if err != nil {
		return err
	}
	if err := server.switchOver(ctx, h, func() error { return s.retire(ctx, h) }); err != nil {
		return err
	}
	state := h.Facts.Restoring
	if state.Aside != "" {
		h.MarkData(actual.DataAbsent)
	}
	state.Moved = true
	return switchover.Record(ctx, h, state)
}

// retire ends the old member. Its programs and its unit change while it has no data, and so cannot start:
// one server must never run on the data of the other.
func (s *Switch) retire(ctx context.Context, h *engine.Host) error {
	state, record, dir := h.Facts.Restoring, h.Facts.Record, h.Want.Member.DataDir
	record.ClusterID, record.MemberID, record.Snapshot = "", "", s.snapshot.Contents.SHA256
	record.Began, record.Replaces, record.Restored = s.snapshot.Contents.Revision, s.plan.replaces, state.Begun
	if err := install.Record(ctx, h, record, "removed the cluster ID and the member ID from "+h.Want.Paths.Record); err != nil {
		return err
	}
	if state.Aside != "" {
		sentence := fmt.Sprintf("renamed the data in %s to %s", dir, path.Base(state.Aside))
		if err := h.ChangeByScript(ctx, sentence, hostdata.Move(dir, state.Aside)); err != nil {
			return err
		}
	}
	return s.switchPrograms(ctx, h)
}

// dataScript prints the data in the directory $1, without a snapshot that stageScript has put there.
const dataScript = `for entry in "$1"/* "$1"/.[!.]*; do
	if [ "$entry" != "$1/restore" ] && is_data "$entry"; then printf '%s\n' "$entry"; fi
done`

// hasData is whether a member has written anything. It is asked again when the
// members have been stopped: one that had nothing when the facts were read may
// have created a cluster since.
func hasData(ctx context.Context, h *engine.Host) (bool, error) {
	result, err := h.Remote.Run(ctx, remote.Command{
		Label: "look for data", Functions: hostdata.LookFunctions, Script: dataScript, Args: []string{h.Want.Member.DataDir},
	})
	return result.Stdout != "", err
}

// Tidy removes what only the restore needed. The data that was put aside
// stays. The record goes last.
func (s *Switch) Tidy(ctx context.Context, h *engine.Host) error {
	program, salvaged := datasource.Temporary(h) // a run that was killed may have left them
	return h.ChangeByScript(ctx, "removed the temporary file "+Placed(h), switchover.RemoveAll(h, program, salvaged))
}

// restoring returns what a host is to remember of this restore.
func (s *Switch) restoring() actual.Restoring {
	state := s.plan.course().Record
	if state.ID = s.plan.id; s.plan.course().Inherits {
		state.Before = s.rollback.before
		return state
	}
	state.Snapshot, state.Saved = s.snapshot.Contents.SHA256, s.snapshot.Saved.SHA256
	state.Bump = s.snapshot.Contents.Revision - s.snapshot.Saved.Revision
	state.Begun, state.Members = time.Now().UTC().Truncate(time.Millisecond), desired.Founding(s.Cluster).InitialCluster
	state.File, state.Request, state.Replaces = s.snapshot.Source.File, s.snapshot.Source.Request, s.plan.replaces
	state.Served = s.replaced.live || (s.plan.earlier.IsUnserved() && s.plan.earlier.Record.Served)
	state.ChangesServer = s.plan.changesServer
	state.Before, state.NewCA, state.Unsaved = s.rollback.before, s.authority.isNew, s.rollback.later
	return state
}

// spare keeps the installation from touching the programs and the unit of a member before the switch. It
// comes before the programs are uploaded.
func (s *Switch) spare(ctx context.Context, h *engine.Host) error {
	if !h.Facts.Unit.Loaded || !s.plan.getsData(h) {
		return nil
	}
	switchover.Divert(h)
	s.spared.Store(h, true)
	return switchover.Keep(ctx, h, s.plan.earlier.HasSwitched(h.Facts))
}

// switchPrograms makes the changes that spare has put off. A new machine gets its unit after its data.
func (s *Switch) switchPrograms(ctx context.Context, h *engine.Host) error {
	if _, spared := s.spared.Load(h); !spared {
		return nil
	}
	if server := install.ProgramPath(h, install.ServerProgram); server != switchover.Installed(server) {
		s.tools.ProgramsReplaced(h)
	}
	if err := switchover.Switch(ctx, h); err != nil {
		return err
	}
	return install.Unit(ctx, h)
}

// TidyTools removes from a host what was needed to read its data.
func (s *Switch) TidyTools(ctx context.Context, h *engine.Host) error {
	if h == s.snapshot.held.Host {
		if err := datasource.Remove(ctx, h, datasource.WorkDir(h)); err != nil {
			return err
		}
	}
	if _, spared := s.spared.Load(h); spared && s.downtime.stopped.IsZero() && !s.plan.earlier.HasSwitched(h.Facts) {
		if _, err := h.Remote.Run(ctx, switchover.Remove(h)); err != nil {
			return err
		}
	}
	return s.tools.Tidy(ctx, h)
}
