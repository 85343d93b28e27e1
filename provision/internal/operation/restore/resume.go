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
	"muster/provision/internal/step/membership"
	"muster/provision/snapshot"
)

// resumer continues an interrupted restore.
type resumer struct {
	*engine.Run
	desired   *converge.Desired
	observer  *converge.Observer
	snapshot  *Snapshot
	plan      *restorePlan
	loader    *Loader
	rollback  *rollback
	authority *authority
}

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
func FindInterrupted(
	ctx context.Context, s *converge.Observer, members *membership.Cluster, wanted func(request string) bool,
) (*Interrupted, error) {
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
	found, err := findSnapshot(ctx, members, begun)
	switch {
	case err != nil && state.Phase == phase.Switched:
		return &Interrupted{Begun: begun.Begun, Request: begun.Request, Bump: begun.Bump}, ctx.Err()
	case err == nil && state.Phase == phase.Disrupted:
		found.Bump += begun.Bump // the lost hosts may have used the revisions of the first attempt
	}
	return found, err
}

func findSnapshot(ctx context.Context, s *membership.Cluster, begun actual.Restoring) (*Interrupted, error) {
	found := &Interrupted{Begun: begun.Begun, Request: begun.Request}
	for _, file := range []string{begun.File, filepath.Join(s.BackupDir("recover"), begun.Saved+".db")} {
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
			file, c, err := datasource.FetchSnapshot(ctx, h, from, s.BackupDir("resumed"))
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

// resume takes over what an interrupted restore from the same snapshot has decided. After the point of no
// return of that restore, this one builds no member.
func (s *resumer) resume(ctx context.Context) error {
	s.plan.earlier = collector.TargetOf(s.Run).Phase()
	name := "the restore that started at " + s.plan.earlier.Record.Begun.Local().Format(time.DateTime)
	c := s.plan.decide(strategy.Sound)
	var damage *Damage
	switch c.Kind {
	case strategy.Settle:
		if err := s.loader.raise(ctx, c.Bump); err != nil {
			return engine.Local(err)
		}
		c = s.plan.decide(strategy.Sound)
	case strategy.Finish:
		if damage = DamageSince(ctx, s.observer, s.plan.earlier); damage != nil {
			c = s.plan.decide(damage.Extent())
		}
	}
	switch s.plan.follow(c); c.Kind {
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
	return s.loader.noteUsers()
}

// takeOver continues with what the record of the interrupted run says.
func (s *resumer) takeOver() {
	begun := s.plan.earlier.Record
	s.rollback.before, s.authority.isNew, s.plan.replaces = begun.Before, begun.NewCA, begun.Replaces
	s.snapshot.margin, s.snapshot.Contents.SHA256 = nil, begun.Snapshot
	for _, h := range s.Hosts {
		if record := h.Facts.Record; record.Snapshot == begun.Snapshot && record.Began > 0 {
			s.snapshot.Contents.Revision = record.Began
		}
	}
	s.snapshot.Saved.Revision = cmp.Or(s.snapshot.Saved.Revision, s.snapshot.Contents.Revision-begun.Bump)
}

// keepBootstraps leaves the units as they are: a member may have joined since the switch.
func (s *resumer) keepBootstraps() error {
	bootstraps := map[string]desired.Bootstrap{}
	for _, h := range s.Hosts {
		if own, known := planning.BootstrapOf(h.Facts.Files[h.Unit().Path].Text); known {
			bootstraps[h.Name] = own
		}
	}
	return s.desired.SetBootstraps(bootstraps)
}
