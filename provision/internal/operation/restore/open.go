package restore

import (
	"context"
	"fmt"

	"muster/kvserver/report"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/operation/restore/strategy"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/membership"
	"muster/provision/snapshot"
)

// Loader opens the snapshot where it is, and settles the revision at which the cluster begins.
type Loader struct {
	*engine.Run
	members  *membership.Cluster
	observer *converge.Observer
	tools    *datasource.Reader
	snapshot *Snapshot
	plan     *restorePlan
	transfer *Transfer
}

// Open decides how the hosts get their data. Without a File, Source.File has the form HOST:PATH. That
// snapshot is copied to the workstation only if the hosts cannot use it as it is.
func (s *Loader) Open(ctx context.Context, identity string) (err error) {
	s.plan.canBuild = datasource.CanBuild(s.Hosts)
	s.transfer.built = make([]report.Prepared, len(s.Hosts))
	if s.snapshot.File == "" {
		s.snapshot.held = datasource.ParseHeld(s.observer.Sources(), s.snapshot.Source.File)
		if s.plan.canBuild && s.describe(ctx) && s.plan.decide(strategy.Sound).Builds {
			err = s.verifyHeld(ctx)
		} else {
			err = s.readHeld(ctx, identity)
		}
		if err != nil {
			return err
		}
	}
	if c := s.plan.follow(s.plan.decide(strategy.Sound)); c.Sealed && !c.Builds { // an adoption has no step that calls raise
		s.snapshot.FileSum, err = snapshot.FileSum(s.snapshot.File)
	}
	return err
}

// describe is false for a file that is encrypted or damaged, for example.
func (s *Loader) describe(ctx context.Context) bool {
	held := s.snapshot.held
	excerpt, err := s.snapshot.scratchFile(0)
	if err == nil {
		s.snapshot.Saved, err = s.tools.Describe(ctx, s.observer.Sources(), held, excerpt)
	}
	if err != nil {
		s.Log.Debug("the host cannot read the snapshot", "file", held.String(), "error", err)
		return false
	}
	s.snapshot.Contents, s.snapshot.excerpt = s.snapshot.Saved, excerpt
	s.snapshot.takeOrigin(held.Manifest(ctx))
	return true
}

// verifyHeld leaves a snapshot that this command has just made to the build, which reads all of it.
func (s *Loader) verifyHeld(ctx context.Context) error {
	held := s.snapshot.held
	if held.IsTemporary() {
		return nil
	}
	sound, err := held.Is(ctx, s.snapshot.Saved.SHA256)
	if err != nil || sound {
		return err
	}
	cause := fmt.Errorf("%s is damaged: its checksum does not match its content", held)
	return engine.Local(hint.Add(cause, "nothing was changed; copy the snapshot there again, or use another one"))
}

func (s *Loader) readHeld(ctx context.Context, identity string) (err error) {
	held := s.snapshot.held
	if s.snapshot.Source.File, err = datasource.FetchScheduled(ctx, held.Host, held.Path, s.members.BackupDir("scheduled")); err == nil {
		err = s.snapshot.read(ctx, identity, s.Log)
	}
	if err != nil {
		return engine.Local(err)
	}
	s.snapshot.held = datasource.Held{}
	return nil
}
