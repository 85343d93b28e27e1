package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"muster/pki"
	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/internal/copies"
	"muster/provision/internal/diagnosis"
	"muster/provision/membership"
	"muster/provision/restore"
	"muster/provision/rotation"
	"muster/provision/service"
	"muster/provision/snapshot"
)

// Resume finds the snapshot of an earlier run that has begun to rebuild the cluster.
func (r *Recovery) Resume(ctx context.Context) error {
	begun, err := restore.FindInterrupted(ctx, r.State, func(string) bool { return true })
	if begun != nil {
		r.File, r.Bump, r.Resumed = begun.File, begun.Bump, true
	}
	return err
}

// Stop stops all members. If the files of the chosen member were deleted, it first saves its data.
func (r *Recovery) Stop(ctx context.Context) error {
	if r.inMemory {
		saved, err := r.saveRunning(ctx)
		if err != nil {
			return hint.Add(err, "the members still run, and lose their data when they stop; if no snapshot can be saved, run "+r.withoutRunning())
		}
		r.File = saved.Path
	}
	return r.On(r.Hosts, func(h *engine.Host) error { return service.Stop(ctx, h) })
}

// saveRunning saves a snapshot of the running members. If they cannot be asked with the certificates
// of the workstation, it uses those of the chosen host: a renewal can restart the members.
func (r *Recovery) saveRunning(ctx context.Context) (*snapshot.Saved, error) {
	place := snapshot.Place{Dir: r.Members.BackupDir("recover"), File: fmt.Sprintf("running-%d.db", time.Now().UnixMilli())}
	saved, err := r.Members.Save(ctx, place)
	if !errors.Is(err, membership.ErrNoMember) {
		return saved, err
	}
	chosen := r.Only(func(h *engine.Host) bool { return h.Name == r.chosen.Copies[0].Host })
	files, err := rotation.ReadCertificates(ctx, chosen[0])
	if err != nil {
		return nil, err
	}
	r.Members.CA, r.Members.Client = files["ca.crt"], pki.Pair{Cert: files["healthcheck-client.crt"], Key: files["healthcheck-client.key"]}
	return r.Members.Save(ctx, place)
}

// withoutRunning returns a command that needs no snapshot of a running member.
func (r *Recovery) withoutRunning() string {
	decision := diagnosis.Rebuild(r.seen.Observation, diagnosis.Request{})
	for _, s := range decision.Copies {
		if !s.InMemory {
			return "muster recover --from " + s.Name
		}
	}
	return "muster restore with the last backup"
}

// Save saves the copy that was chosen as a snapshot on the workstation. If it turns out to be
// damaged, the next one is used: without a question if it goes as far.
func (r *Recovery) Save(ctx context.Context) error {
	if r.inMemory {
		return r.saveOtherHistory(ctx)
	}
	for {
		used := r.chosen.Copies[0]
		file, contents, err := r.tools.Save(ctx, r.State, used.Host, r.Members.BackupDir("recover"))
		if err == nil {
			r.File = file
			r.Report(engine.Note, "save", "", fmt.Sprintf("saved %s: revision %d, %d keys", file, contents.Revision, contents.Keys))
			return r.saveOtherHistory(ctx)
		}
		switch {
		case !errors.Is(err, copies.ErrUnreadable):
			return err
		case len(r.chosen.Copies) == 1:
			return hint.Add(err, "correct the cause and run muster recover again; if the data is damaged, run muster restore")
		case r.From != "":
			return hint.Add(err, "choose another copy with --from HOST")
		}
		r.Report(engine.Warning, "save", used.Host, err.Error())
		seen := r.observed(used.Host)
		seen.Data, seen.DataError = nil, err.Error()
		if next := r.chosen.Copies[1]; next.Term == used.Term && next.Index == used.Index && !r.chosen.isOther(next) {
			r.chosen.Copies = r.chosen.Copies[1:]
		} else if err := r.Choose(r.ask)(ctx); errors.Is(err, engine.ErrDeclined) {
			return hint.Add(errors.New("the next copy was not accepted, and the members are stopped"), "run muster recover again, or muster restore")
		} else if err != nil {
			return err
		}
	}
}

// saveOtherHistory saves the most complete copy of the history that was not chosen.
func (r *Recovery) saveOtherHistory(ctx context.Context) error {
	at := slices.IndexFunc(r.chosen.Copies, r.chosen.isOther)
	if at < 0 {
		return nil
	}
	other := r.chosen.Copies[at]
	file, contents, err := r.tools.Keep(ctx, r.State, other.Host, r.Members.BackupDir("before-restore"))
	if err != nil {
		r.Report(engine.Warning, "save", other.Host, fmt.Sprintf("the other history cannot be saved (%v); its data is only moved aside", err))
		return ctx.Err()
	}
	r.Other, r.Past.Revision = file, max(r.Past.Revision, contents.Revision)
	r.Report(engine.Note, "save", "", fmt.Sprintf("to return to the history of %s: muster %s", other.Host, snapshot.RestoreCommand(file)))
	return nil
}

// Tidy removes from the host what was needed to read the data.
func (r *Recovery) Tidy(ctx context.Context, h *engine.Host) error { return r.tools.Tidy(ctx, h) }
