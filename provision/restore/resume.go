package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"time"

	"muster/provision/converge"
	"muster/provision/desired"
	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/internal/observe"
	"muster/provision/internal/phase"
	"muster/provision/internal/sources"
	"muster/provision/internal/subject"
	"muster/provision/observed"
	"muster/provision/plan"
	"muster/provision/snapshot"
)

// Interrupted is a restore that has begun to change the hosts and has not ended.
type Interrupted struct {
	Begun time.Time
	// Request is the Source.Request of that restore.
	Request string
	// File is its snapshot on the workstation or as HOST:PATH, and Bump by how much the revision is raised.
	// File is empty if it is lost, and the remaining steps do not need it.
	File string
	Bump int64
}

// FindInterrupted returns the restore that hosts with known facts are in, if wanted accepts its
// request; otherwise nil. If the workstation has lost the snapshot, that of a host is used.
func FindInterrupted(ctx context.Context, s *converge.State, wanted func(request string) bool) (*Interrupted, error) {
	state := subject.Of(s.Run).Phase()
	begun := state.Record
	if state.Operation != phase.Restore || !wanted(begun.Request) {
		return nil, nil
	}
	if state.Phase == phase.Switched {
		if damage := observe.DamageSince(ctx, s, state); damage != nil && damage.Total {
			return nil, nil // a later backup may have the writes of the restored cluster
		}
	}
	found, err := findSnapshot(ctx, s, begun)
	switch {
	case err != nil && state.Phase == phase.Switched:
		return &Interrupted{Begun: begun.Begun, Request: begun.Request, Bump: begun.Bump}, ctx.Err()
	case err == nil && state.Phase == phase.Disrupted:
		found.Bump += begun.Bump // the lost hosts may have used the revisions of the first attempt
	}
	return found, err
}

func findSnapshot(ctx context.Context, s *converge.State, begun observed.Restoring) (*Interrupted, error) {
	found := &Interrupted{Begun: begun.Begun, Request: begun.Request}
	for _, file := range []string{begun.File, filepath.Join(s.Members.BackupDir("recover"), begun.Saved+".db")} {
		if c, err := snapshot.Check(ctx, file); err == nil && c.SHA256 == begun.Saved {
			found.File, found.Bump = file, begun.Bump
			return found, nil
		}
	}
	for _, h := range s.Hosts {
		if begun.Prepared {
			if has, _ := placedOn(h).Is(ctx, begun.Saved); has { // another host may answer
				found.File, found.Bump = placedOn(h).String(), begun.Bump
				return found, nil
			}
			continue
		}
		for _, from := range []string{Placed(h), path.Join(stagedDir(h), "snapshot.db")} {
			file, c, err := sources.FetchSnapshot(ctx, h, from, s.Members.BackupDir("resumed"))
			if err == nil && c.SHA256 == begun.Snapshot {
				found.File = file
				return found, nil
			}
			s.Log.Debug("the host does not have the snapshot of the restore", "host", h.Name, "path", from, "error", err)
		}
	}
	return nil, engine.Local(hint.Add(fmt.Errorf("a restore that started at %s was interrupted, and neither this workstation nor a host has its snapshot", begun.Begun.Format(time.RFC3339)),
		fmt.Sprintf("run muster restore with the same file (SHA-256 %.16s...), or name another snapshot or time", begun.Saved)))
}

// Resume takes over what an interrupted restore from the same snapshot has decided. After the point of no
// return of that restore, this one builds no member.
func (s *Restore) Resume(ctx context.Context) error {
	s.earlier = subject.Of(s.Run).Phase()
	if s.isRepetition() {
		if err := s.repeat(ctx); err != nil {
			return engine.Local(err)
		}
	}
	switch {
	case s.Readable() == "" && !s.finishes():
		return engine.Local(hint.Add(errors.New("there is no snapshot, and no restore is left to finish"), "run muster status"))
	case s.Adopts || s.finishes(): // adopt has added the user to the running cluster
		return nil
	}
	return s.noteUsers()
}

// isRepetition reports whether the operator asks for the restore that was interrupted.
func (s *Restore) isRepetition() bool {
	begun := s.earlier.Record
	switch {
	case s.earlier.Operation != phase.Restore:
		return false
	case s.Readable() == "":
		return true
	case s.Recovers && len(s.replaced().past.Clusters) > 0: // the snapshot was just made from a member
		return false
	case s.Margin == nil && begun.Of(s.Contents.SHA256):
		return true
	case s.Margin == nil:
		return begun.Saved == s.Saved.SHA256 && begun.Bump == s.Contents.Revision-s.Saved.Revision
	}
	return begun.Saved == s.Saved.SHA256 || begun.Of(s.Saved.SHA256)
}

func (s *Restore) repeat(ctx context.Context) error {
	begun := s.earlier.Record
	name := "the restore that started at " + begun.Begun.Local().Format(time.DateTime)
	switch {
	case s.earlier.Phase == phase.Switched:
		return s.finish(ctx, name)
	case s.earlier.Phase == phase.Disrupted || begun.Prepared != s.builds():
		return nil
	case s.Margin != nil:
		by := begun.Bump
		if begun.Of(s.Saved.SHA256) {
			by = 0
		}
		if err := s.Raise(ctx, by); err != nil {
			return err
		}
	}
	if begun.Of(s.Contents.SHA256) {
		s.takeOver("resuming " + name)
	}
	return nil
}

// finish leaves only the steps after the start of the members.
func (s *Restore) finish(ctx context.Context, name string) error {
	switch damage := observe.DamageSince(ctx, s.State, s.earlier); {
	case damage == nil:
	case damage.Total:
		return nil
	default:
		cause := fmt.Errorf("%s has already started the new cluster, which may have later writes and needs a repair: %s: %s", name, damage.Where, damage.What)
		return hint.Add(cause, damage.Remedy)
	}
	begun := s.earlier.Record
	s.Margin, s.Contents.SHA256 = nil, begun.Snapshot
	bootstraps := map[string]desired.Bootstrap{} // a member may have joined since
	for _, h := range s.Hosts {
		if record := h.Facts.Record; record.Snapshot == begun.Snapshot && record.Began > 0 {
			s.Contents.Revision = record.Began
		}
		if own, known := plan.BootstrapOf(h.Facts.Files[h.Unit().Path].Text); known {
			bootstraps[h.Name] = own
		}
	}
	s.Saved.Revision = cmp.Or(s.Saved.Revision, s.Contents.Revision-begun.Bump)
	s.takeOver("finishing " + name + "; the members keep their data, with all writes since then")
	return s.SetBootstraps(bootstraps)
}

func (s *Restore) takeOver(note string) {
	begun := s.earlier.Record
	s.resumed, s.Before, s.NewCA, s.replaces = true, begun.Before, begun.NewCA, begun.Replaces
	s.Report(engine.Note, "resume", "", note)
}

func (s *Restore) finishes() bool { return s.resumed && s.earlier.Phase == phase.Switched }

// continues reports whether an earlier run has given a host the data of this restore.
func (s *Restore) continues(h *engine.Host) bool {
	if s.Adopts {
		r := h.Facts.Restoring
		storeLost := r.Prepared && h.Facts.Data != observed.DataFilled
		return r.Of(s.Contents.SHA256) && r.Moved && !storeLost
	}
	return s.resumed && s.earlier.StageOf(h.Facts) >= phase.Staged
}

// restoring returns what a host is to remember of this restore.
func (s *Restore) restoring() observed.Restoring {
	if s.resumed {
		state := s.earlier.Record
		state.ID, state.Aside, state.Moved = s.id, "", false
		return state
	}
	return observed.Restoring{
		Snapshot: s.Contents.SHA256, Saved: s.Saved.SHA256, Bump: s.Contents.Revision - s.Saved.Revision,
		ID: s.id, Begun: time.Now().UTC().Truncate(time.Millisecond), Adopts: s.Adopts,
		File: s.Source.File, Request: s.Source.Request, Replaces: s.replaces, Before: s.Before, NewCA: s.NewCA,
		Prepared: s.builds(), Unsaved: s.unsaved(), Recovers: s.Recovers,
	}
}
