package restore

import (
	"context"
	"fmt"
	"path"
	"path/filepath"
	"time"

	"muster/provision/converge"
	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/internal/sources"
	"muster/provision/observed"
	"muster/provision/snapshot"
)

// Interrupted is a restore that has begun to change the hosts and has not ended.
type Interrupted struct {
	Begun time.Time
	// Request is the Source.Request of that restore.
	Request string
	// File is its snapshot on the workstation or as HOST:PATH, and Bump by how much the revision is raised.
	File string
	Bump int64
}

// latest returns the record of the restore that began last; the zero one if there is none.
func latest(hosts []*engine.Host) (last observed.Restoring) {
	for _, h := range hosts {
		if r := h.Facts.Restoring; r.Snapshot != "" && !r.Adopts && !r.Begun.Before(last.Begun) {
			last = r
		}
	}
	return last
}

// FindInterrupted returns the restore that hosts with known facts are in, if wanted accepts its
// request; otherwise nil. If the workstation has lost the snapshot, that of a host is used.
func FindInterrupted(ctx context.Context, s *converge.State, wanted func(request string) bool) (*Interrupted, error) {
	begun := latest(s.Hosts)
	if begun.Snapshot == "" || !wanted(begun.Request) {
		return nil, nil
	}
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

// Resume takes over what an interrupted restore from the same snapshot has decided.
func (s *Restore) Resume(ctx context.Context) error {
	begun := latest(s.Hosts)
	if s.Margin != nil && begun.Prepared == s.builds() && (begun.Saved == s.Saved.SHA256 || begun.Of(s.Saved.SHA256)) {
		by := begun.Bump
		if begun.Of(s.Saved.SHA256) {
			by = 0
		}
		if err := s.Raise(ctx, by); err != nil {
			return engine.Local(err)
		}
	}
	if s.Margin == nil && begun.Of(s.Contents.SHA256) {
		s.begun, s.Before, s.NewCA, s.replaces = begun, begun.Before, begun.NewCA, begun.Replaces
		s.Report(engine.Note, "resume", "", "resuming the restore that started at "+begun.Begun.Local().Format(time.DateTime))
	}
	if s.Adopts { // adopt has added the user to the running cluster
		return nil
	}
	return s.noteUsers()
}

func (s *Restore) resumes() bool { return s.begun.Snapshot != "" }

// restoring returns what a host is to remember of this restore.
func (s *Restore) restoring() observed.Restoring {
	if s.resumes() {
		state := s.begun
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
