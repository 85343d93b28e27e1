package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/operation/restore/strategy"
	"muster/provision/internal/step/datasource"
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
	state := collector.TargetOf(s.Run).Phase()
	begun := state.Record
	if state.Operation != phase.Restore || !wanted(begun.Request) {
		return nil, nil
	}
	if state.Phase == phase.Switched {
		if damage := DamageSince(ctx, s, state); damage != nil && damage.Total {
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

func findSnapshot(ctx context.Context, s *converge.State, begun actual.Restoring) (*Interrupted, error) {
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
			file, c, err := datasource.FetchSnapshot(ctx, h, from, s.Members.BackupDir("resumed"))
			if err == nil && c.SHA256 == begun.Snapshot {
				found.File = file
				return found, nil
			}
			s.Log.Debug("the host does not have the snapshot of the restore", "host", h.Name, "path", from, "error", err)
		}
	}
	return nil, engine.Local(hint.Add(fmt.Errorf("a restore that started at %s was interrupted, and neither this workstation nor a host "+
		"has its snapshot", begun.Begun.Format(time.RFC3339)),
		fmt.Sprintf("run muster restore with the same file (SHA-256 %.16s...), or name another snapshot or time", begun.Saved)))
}

// Resume takes over what an interrupted restore from the same snapshot has decided. After the point of no
// return of that restore, this one builds no member.
func (s *Restore) Resume(ctx context.Context) error {
	s.earlier = collector.TargetOf(s.Run).Phase()
	name := "the restore that started at " + s.earlier.Record.Begun.Local().Format(time.DateTime)
	c := s.decide(strategy.Sound)
	var damage *Damage
	switch c.Kind {
	case strategy.Settle:
		if err := s.Raise(ctx, c.Bump); err != nil {
			return engine.Local(err)
		}
		c = s.decide(strategy.Sound)
	case strategy.Finish:
		if damage = DamageSince(ctx, s.State, s.earlier); damage != nil {
			c = s.decide(damage.Extent())
		}
	}
	switch s.follow(c); c.Kind {
	case strategy.NoSnapshot:
		return engine.Local(hint.Add(errors.New("there is no snapshot, and no restore is left to finish"), "run muster status"))
	case strategy.Repair:
		cause := fmt.Errorf("%s has already started the new cluster, which may have later writes and needs a repair: %s: %s",
			name, damage.Where, damage.What)
		return engine.Local(hint.Add(cause, damage.Remedy))
	case strategy.Resume:
		s.takeOver()
		s.Report(engine.Note, "resume", "", "resuming "+name)
	case strategy.Finish:
		s.takeOver()
		s.Report(engine.Note, "resume", "", "finishing "+name+"; the members keep their data, with all writes since then")
		return s.keepBootstraps()
	}
	if !c.ChecksUsers {
		return nil
	}
	return s.noteUsers()
}

// takeOver continues with what the record of the interrupted run says.
func (s *Restore) takeOver() {
	begun := s.earlier.Record
	s.Before, s.NewCA, s.replaces = begun.Before, begun.NewCA, begun.Replaces
	s.Margin, s.Contents.SHA256 = nil, begun.Snapshot
	for _, h := range s.Hosts {
		if record := h.Facts.Record; record.Snapshot == begun.Snapshot && record.Began > 0 {
			s.Contents.Revision = record.Began
		}
	}
	s.Saved.Revision = cmp.Or(s.Saved.Revision, s.Contents.Revision-begun.Bump)
}

// keepBootstraps leaves the units as they are: a member may have joined since the switch.
func (s *Restore) keepBootstraps() error {
	bootstraps := map[string]desired.Bootstrap{}
	for _, h := range s.Hosts {
		if own, known := planning.BootstrapOf(h.Facts.Files[h.Unit().Path].Text); known {
			bootstraps[h.Name] = own
		}
	}
	return s.Desired.SetBootstraps(bootstraps)
}

// restoring returns what a host is to remember of this restore.
func (s *Restore) restoring() actual.Restoring {
	state := s.plan().Record
	if state.ID = s.id; s.plan().Inherits {
		state.Before = s.Before
		return state
	}
	state.Snapshot, state.Saved, state.Bump = s.Contents.SHA256, s.Saved.SHA256, s.Contents.Revision-s.Saved.Revision
	state.Begun, state.Members = time.Now().UTC().Truncate(time.Millisecond), desired.Founding(s.Cluster).InitialCluster
	state.File, state.Request, state.Replaces = s.Source.File, s.Source.Request, s.replaces
	state.Served = s.replaced.live || (s.earlier.IsUnserved() && s.earlier.Record.Served)
	state.ChangesServer = s.ChangesServer
	state.Before, state.NewCA, state.Unsaved = s.Before, s.NewCA, s.replaced.later
	return state
}
