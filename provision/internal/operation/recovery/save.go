package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"muster/provision/base/plural"
	"muster/provision/base/reading"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/step/datasource"
)

// Resume finds the snapshot of an earlier recovery that has begun to rebuild the cluster. That snapshot is
// outdated once the old or the new members may have taken writes.
func (r *Recovery) Resume(ctx context.Context) error {
	state := collector.TargetOf(r.Run).Phase()
	switch {
	case state.Operation != phase.Restore:
		return nil
	case state.Phase == phase.Switched && !state.Record.Recovers: // an ordinary cluster
		return nil
	case !state.Record.Recovers || state.Record.Aborting: // its snapshot may be the wrong one
		cause := fmt.Errorf("the restore that started at %s was interrupted after it had stopped the members",
			state.Record.Begun.Local().Format(time.DateTime))
		return engine.Local(hint.Add(cause, diagnosis.UnfinishedRestoreFix(state.CanAbort, state.Record.Aborting)))
	case state.Phase == phase.Switched && restore.DamageSince(ctx, r.observer, state) != nil:
		return ctx.Err()
	case state.Phase != phase.Switched && r.formerServes(ctx, state):
		cause := errors.New("the former members serve again since the recovery was interrupted, and may have taken writes")
		return engine.Local(hint.Add(cause, "run muster restore --abort to keep them, and then muster status"))
	}
	begun, err := restore.FindInterrupted(ctx, r.observer, r.members, func(string) bool { return true })
	if begun != nil {
		r.File, r.Bump, r.Resumed = begun.File, begun.Bump, true
	}
	return err
}

// formerServes reports whether members accept writes whose data the interrupted run was about to replace.
func (r *Recovery) formerServes(ctx context.Context, state phase.State) bool {
	running := engine.Names(r.Only(func(h *engine.Host) bool { return state.StageOf(h.Facts) == phase.Former && h.Facts.MemberRuns() }))
	if len(running) == 0 {
		return false
	}
	seen := r.observer.ReadCluster(ctx, converge.ReadOptions{HasFacts: true, SkipDataSources: true})
	return slices.ContainsFunc(seen.Hosts, func(h diagnosis.Host) bool {
		return slices.Contains(running, h.Name) && h.Serves() && len(h.Alarms()) == 0
	})
}

// Save saves the copy that was chosen as a snapshot. If it turns out to be
// damaged, the next one is used: without a question if it goes as far.
func (r *Recovery) Save(ctx context.Context) error {
	if r.inMemory {
		return r.saveOtherHistory(ctx)
	}
	for {
		used := r.chosen.Copies[0]
		err := r.saveCopy(ctx, used.Host)
		if err == nil {
			return r.saveOtherHistory(ctx)
		}
		switch {
		case !errors.Is(err, datasource.ErrUnreadable):
			return err
		case len(r.chosen.Copies) == 1:
			return hint.Add(err, "correct the cause and run muster recover again; if the data is damaged, run muster restore")
		case r.From != "":
			return hint.Add(err, "choose another copy with --from HOST")
		}
		r.Report(engine.Warning, "save", used.Host, err.Error())
		r.seen.Of(used.Host).Data = reading.Value(diagnosis.Data{Unusable: err.Error()})
		if r.asGood(r.chosen.Copies[1], used) {
			r.chosen.Copies = r.chosen.Copies[1:]
		} else if err := r.Choose(r.ask)(ctx); errors.Is(err, engine.ErrDeclined) {
			return hint.Add(errors.New("the next copy was not accepted"), "run muster recover again, or muster restore")
		} else if err != nil {
			return err
		}
	}
}

// saveCopy leaves the snapshot on its host if the hosts can build their stores from it.
func (r *Recovery) saveCopy(ctx context.Context, host string) error {
	if datasource.CanBuild(r.Hosts) {
		held, err := r.tools.Hold(ctx, r.observer.Sources(), host)
		r.File = held.String()
		return err
	}
	file, contents, err := r.tools.Save(ctx, r.observer.Sources(), host, r.members.BackupDir("recover"))
	if err == nil {
		r.File = file
		r.Report(engine.Note, "save", "", fmt.Sprintf("saved %s: revision %d, %s",
			file, contents.Revision, plural.Of(contents.Keys, "key")))
	}
	return err
}

// asGood reports whether a copy can replace the one that the operator has accepted.
func (r *Recovery) asGood(next, used Copy) bool {
	read := r.seen.Of(next.Host).Inspected()
	return next.Term == used.Term && next.Index == used.Index && !r.chosen.isOther(next) && (read == nil || read.WrongData == "")
}

// saveOtherHistory saves the most complete copy of the history that was not chosen.
func (r *Recovery) saveOtherHistory(ctx context.Context) error {
	at := slices.IndexFunc(r.chosen.Copies, r.chosen.isOther)
	if at < 0 {
		return nil
	}
	other := r.chosen.Copies[at]
	file, contents, err := r.tools.Keep(ctx, r.observer.Sources(), other.Host, r.members.BackupDir("before-restore"))
	if err != nil {
		r.Report(engine.Warning, "save", other.Host, fmt.Sprintf("the other timeline cannot be saved (%v); its data is only renamed", err))
		return ctx.Err()
	}
	r.Other, r.Past.Revision = file, max(r.Past.Revision, contents.Revision)
	r.Report(engine.Note, "save", "", fmt.Sprintf("saved %s: the timeline of %s", file, other.Host))
	return nil
}

// Tidy removes from the host what was needed to read the data.
func (r *Recovery) Tidy(ctx context.Context, h *engine.Host) error { return r.tools.Tidy(ctx, h) }
