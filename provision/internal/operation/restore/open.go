package restore

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"

	"muster/kvserver/report"
	"muster/provision/base/scratch"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/operation/restore/strategy"
	"muster/provision/internal/step/datasource"
	"muster/provision/snapshot"
)

// supply says how the hosts get their new data.
type supply struct {
	// canBuild reports that all of them get a musterd that builds its store.
	canBuild bool
	// servers has the result of serverOf, and spared the hosts that spare has handled.
	servers, spared sync.Map
	// held is the snapshot if a host has it, and excerpt the part of it that the checks need.
	held    datasource.Held
	excerpt string
	// preloaded are the builds that wait for a sequel, and built the results, in the order of the hosts.
	preloaded []*datasource.Build
	built     []report.Prepared
	// placed has the checksum of the snapshot that this run has verified or written, by host.
	placed sync.Map
	// removals delete the temporary files on the workstation.
	removals []func()
}

func (s *Restore) tools() *datasource.Reader { return &s.replaced.tools }

// Read checks the snapshot Source.File on the workstation. It contacts no host.
func (s *Restore) Read(ctx context.Context, identity string, log *slog.Logger) error {
	name := s.Source.File
	plain, remove, err := snapshot.Decrypted(ctx, name, identity)
	if err != nil {
		return err
	}
	s.supply.removals = append(s.supply.removals, remove)
	if s.Saved, err = snapshot.Check(ctx, plain); err != nil {
		return err
	}
	s.File, s.Contents = plain, s.Saved
	recorded, err := snapshot.ReadManifest(name)
	if err != nil {
		log.Warn("ignoring the manifest of the snapshot", "error", err)
	}
	s.takeOrigin(recorded)
	s.Source.File, err = filepath.Abs(name)
	return err
}

func (s *Restore) takeOrigin(recorded *snapshot.Manifest) {
	if recorded != nil && recorded.SHA256 == s.Saved.SHA256 {
		s.Origin, s.Source.ClusterID, s.Source.Time = recorded.Origin, recorded.ClusterID, recorded.Time
	}
}

// Open decides how the hosts get their data. Without a File, Source.File has the form HOST:PATH. That
// snapshot is copied to the workstation only if the hosts cannot use it as it is.
func (s *Restore) Open(ctx context.Context, identity string) (err error) {
	s.supply.canBuild = datasource.CanBuild(s.Hosts)
	s.supply.built = make([]report.Prepared, len(s.Hosts))
	if s.File == "" {
		s.supply.held = datasource.ParseHeld(s.Observer.Sources(), s.Source.File)
		if s.supply.canBuild && s.describe(ctx) && s.decide(strategy.Sound).Builds {
			err = s.verifyHeld(ctx)
		} else {
			err = s.readHeld(ctx, identity)
		}
		if err != nil {
			return err
		}
	}
	if c := s.follow(s.decide(strategy.Sound)); c.Sealed && !c.Builds { // an adoption has no step Raise
		s.FileSum, err = snapshot.FileSum(s.File)
	}
	return err
}

// describe is false for a file that is encrypted or damaged, for example.
func (s *Restore) describe(ctx context.Context) bool {
	held := s.supply.held
	excerpt, err := s.scratchFile(0)
	if err == nil {
		s.Saved, err = s.tools().Describe(ctx, s.Observer.Sources(), held, excerpt)
	}
	if err != nil {
		s.Log.Debug("the host cannot read the snapshot", "file", held.String(), "error", err)
		return false
	}
	s.Contents, s.supply.excerpt = s.Saved, excerpt
	s.takeOrigin(held.Manifest(ctx))
	return true
}

// verifyHeld leaves a snapshot that this command has just made to the build, which reads all of it.
func (s *Restore) verifyHeld(ctx context.Context) error {
	held := s.supply.held
	if held.IsTemporary() {
		return nil
	}
	sound, err := held.Is(ctx, s.Saved.SHA256)
	if err != nil || sound {
		return err
	}
	cause := fmt.Errorf("%s is damaged: its checksum does not match its content", held)
	return engine.Local(hint.Add(cause, "nothing was changed; copy the snapshot there again, or use another one"))
}

func (s *Restore) readHeld(ctx context.Context, identity string) (err error) {
	held := s.supply.held
	if s.Source.File, err = datasource.FetchScheduled(ctx, held.Host, held.Path, s.Members.BackupDir("scheduled")); err == nil {
		err = s.Read(ctx, identity, s.Log)
	}
	if err != nil {
		return engine.Local(err)
	}
	s.supply.held = datasource.Held{}
	return nil
}

// Readable returns a snapshot on the workstation with the users, and with the values that Kubernetes has encrypted.
func (s *Restore) Readable() string { return cmp.Or(s.File, s.supply.excerpt) }

// scratchFile returns the name of a file that does not exist, and is deleted by RemoveScratch.
func (s *Restore) scratchFile(size int64) (string, error) {
	dir, remove, err := scratch.TempDir("muster-restore-", size)
	if err != nil {
		return "", err
	}
	s.supply.removals = append(s.supply.removals, remove)
	return filepath.Join(dir, "snapshot.db"), nil
}

// RemoveScratch removes the temporary files on the workstation.
func (s *Restore) RemoveScratch() {
	for _, remove := range s.supply.removals {
		remove()
	}
}
