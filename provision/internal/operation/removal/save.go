package removal

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"muster/provision/base/plural"
	"muster/provision/base/scratch"
	"muster/provision/hint"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/service"
	"muster/provision/internal/workstation"
	"muster/provision/snapshot"
)

// beforeReset is the folder for the snapshots that a reset saves.
const beforeReset = "before-reset"

// lastSave saves all data of a cluster before a reset deletes it. It deletes no snapshot of an earlier reset:
// each may be the last one of its cluster.
type lastSave struct {
	*Removal
	tools datasource.Reader
	// stopped and sealed are what it has done to the members.
	stopped shared.StoppedMembers
	sealed  bool
	// file is empty if nothing was saved.
	file string
}

// announce shows all harms of a reset. Only the attempt shows for certain whether a snapshot can be saved.
func (l *lastSave) announce(context.Context) error {
	if err := l.ForeseeReset(); err != nil {
		return err
	}
	if !l.Data || l.savedEarlier() != "" || !l.MayHaveOnlyCopy() {
		return l.announceRest()
	}
	var size int64
	for _, view := range l.observer.Roster.Views {
		size = max(size, view.DBSize)
	}
	if err := scratch.CheckSpace(l.members.BackupDir(beforeReset), size); err != nil {
		if err := l.risks.Foresee(unsaved(err)); err != nil {
			return err
		}
	}
	return l.risks.Announce(diagnosis.OnlyCopy)
}

// announceRest lets an interrupted reset keep the flags of its first run.
func (l *lastSave) announceRest() error {
	isResumed := slices.ContainsFunc(l.Hosts, func(h *engine.Host) bool { return h.Facts.Record.ClusterID != "" && !h.Facts.Unit.Loaded })
	if isResumed {
		return l.risks.Preview()
	}
	return l.risks.Announce()
}

func unsaved(cause error) error {
	text := "no snapshot can be saved: " + strings.ReplaceAll(cause.Error(), "\n", "; ")
	return diagnosis.Allow(diagnosis.Operation{Action: diagnosis.Erase, Unsaved: text, Instead: hint.Of(cause)}, diagnosis.Evidence{})
}

func (l *lastSave) run(ctx context.Context) error {
	if l.file = l.savedEarlier(); l.file != "" || !l.MayHaveOnlyCopy() {
		return nil
	}
	defer l.tools.TidyAll(ctx, l.Run)
	err := l.save(ctx)
	if err != nil && ctx.Err() == nil {
		l.file = "" // a snapshot that was saved before the failure may lack writes, so it is no way back with all of them
		err = l.risks.Permit(ctx, unsaved(err))
	} else if err == nil {
		err = l.risks.Announce() // an acceptance that this run has not needed must not stay in a script
	}
	if err != nil {
		l.resume(ctx)
		return err
	}
	return l.record(ctx)
}

// savedEarlier returns the snapshot of a reset that was interrupted while it removed files. The data that
// is left then may be that of a follower, or half deleted.
func (l *lastSave) savedEarlier() string {
	recorded := l.Only(func(h *engine.Host) bool { return h.Facts.Record.Saved != "" })
	installed := l.Only(func(h *engine.Host) bool { return h.Facts.Unit.Loaded })
	runs := slices.ContainsFunc(l.Hosts, func(h *engine.Host) bool { return h.Facts.MemberRuns() })
	if len(recorded) == 0 || runs || len(installed) == len(l.Hosts) {
		return ""
	}
	file := recorded[0].Facts.Record.Saved
	if _, err := os.Stat(file); err != nil {
		return ""
	}
	return file
}

func (l *lastSave) save(ctx context.Context) error {
	place := snapshot.Place{Dir: l.members.BackupDir(beforeReset), Recipient: l.Cluster.Backup.EncryptTo()}
	if err := os.MkdirAll(place.Dir, 0o700); err != nil {
		return err
	}
	serving := l.Only(func(h *engine.Host) bool { return l.observer.Roster.Views[h.Name].Leader != 0 })
	for _, h := range serving {
		size := l.observer.Roster.Views[h.Name].DBSize
		if err := scratch.CheckSpace(place.Dir, size); err != nil { // the members need not stop for that
			return err
		}
		if !l.canReadLater(ctx, h, size) {
			return l.saveFromMember(ctx, place, serving)
		}
	}
	if !slices.ContainsFunc(l.Hosts, HasStoredData) {
		return errors.New("the members have their data only in memory, and have no leader")
	}
	l.stopped.Hosts = l.Only(func(h *engine.Host) bool { return h.Facts.MemberRuns() })
	if err := l.On(l.Hosts, func(h *engine.Host) error { return service.Stop(ctx, h) }); err != nil {
		return err
	}
	all, err := l.tools.SaveStopped(ctx, l.observer.Sources(), place)
	for _, saved := range slices.Backward(all) {
		l.Report(engine.Note, "save", "", fmt.Sprintf("saved %s: revision %d, %s, from %s",
			saved.Path, saved.Revision, plural.Of(saved.Keys, "key"), saved.Member))
		l.note(saved)
	}
	return err
}

func (l *lastSave) canReadLater(ctx context.Context, h *engine.Host, size int64) bool {
	if h.Facts.Data != actual.DataFilled || !datasource.CanSaveLater(ctx, l.observer.Sources(), h, size, 0) {
		return false
	}
	_, err := l.tools.Program(ctx, l.observer.Sources(), h)
	return err == nil
}

// saveFromMember is for data that only a running member can read. No write follows the snapshot.
func (l *lastSave) saveFromMember(ctx context.Context, place snapshot.Place, serving []*engine.Host) error {
	c, err := l.members.NewClients()
	if err != nil {
		return err
	}
	defer c.Close()
	l.sealed = true // also if the answer is lost
	if err := membership.BlockWrites(ctx, c, serving...); err != nil {
		return fmt.Errorf("block writes: %w", err)
	}
	l.Changed("save", "blocked writes on all members")
	saved, err := l.members.Save(ctx, place)
	if err == nil {
		l.note(saved)
	}
	return err
}

// note lets status name the snapshot, should the run end before it has printed the way back.
func (l *lastSave) note(saved *snapshot.Saved) {
	l.file = saved.Path
	l.ledger.Update(func(e *workstation.Ledger) { e.Saved(saved.ClusterID, saved.Revision) })
}

// resume lets the cluster serve again, also after the operator has interrupted.
func (l *lastSave) resume(ctx context.Context) {
	l.stopped.StartAgain(ctx, l.members)
	if !l.sealed {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), l.members.Ready.Timeout)
	defer cancel()
	if err := shared.LiftSeal(ctx, l.members); err != nil {
		l.Report(engine.Warning, "save", "", fmt.Sprintf("writes may still be blocked (%v); run muster status", err))
	}
}

// record disables all members first. Otherwise a reboot could let some take writes that the recorded snapshot lacks.
func (l *lastSave) record(ctx context.Context) error {
	if err := l.On(l.Hosts, func(h *engine.Host) error { return StopMember(ctx, h) }); err != nil || l.file == "" {
		return err
	}
	return l.On(l.Only(func(h *engine.Host) bool { return h.Facts.Record.CA != "" }), func(h *engine.Host) error {
		record := h.Facts.Record
		record.Saved = l.file
		if err := install.Record(ctx, h, record, "recorded the snapshot in "+h.Want.Paths.Record); err != nil {
			l.Log.Info("cannot record the snapshot", "host", h.Name, "error", err) // a full disk may be the reason for the reset
		}
		return ctx.Err()
	})
}
