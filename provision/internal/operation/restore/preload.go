package restore

import (
	"context"
	"os"
	"slices"

	"muster/provision/internal/engine"
	"muster/provision/internal/operation/restore/strategy"
	"muster/provision/internal/step/datasource"
	"muster/provision/snapshot"
)

// Preload has the hosts load a snapshot of a cluster that still takes writes. Advance completes the stores.
func (s *Builder) Preload(ctx context.Context) error {
	if err := s.transfer.Distribute(ctx); err != nil {
		return err
	}
	s.preloaded = make([]*datasource.Build, len(s.Hosts))
	err := s.On(s.Hosts, func(h *engine.Host) error {
		if err := s.transfer.Upload(ctx, h); err != nil {
			return err
		}
		return h.Change(ctx, "loaded the snapshot into "+datasource.BuiltDir(h), func(ctx context.Context) error {
			build := s.tools.StartBuild(ctx, s.observer.Sources(), placedOn(h), "--await-sequel")
			s.preloaded[slices.Index(s.Hosts, h)] = build
			return withBuildHint(build.Loaded())
		})
	})
	if err != nil {
		s.endPreload()
		s.discard(ctx, s.Hosts)
	}
	return err
}

func (s *Builder) endPreload() {
	for _, build := range s.preloaded {
		if build != nil {
			_, _ = build.Finish(nil) // without a sequel it removes its store
		}
	}
}

// Advance replaces the snapshot of Preload by a later one at HOST:PATH, and gives the hosts only the changes
// between the two. If the cluster has compacted those, Distribute and Build are left to do all the work.
func (s *Builder) Advance(ctx context.Context, file string, contents snapshot.Contents) error {
	defer s.endPreload()
	loaded := s.snapshot.Saved.Revision
	s.snapshot.File, s.snapshot.Saved, s.snapshot.Contents = "", contents, contents
	s.snapshot.held = datasource.ParseHeld(s.observer.Sources(), file)
	s.plan.follow(s.plan.decide(strategy.Sound))
	if err := s.transfer.placeHeld(ctx); err != nil {
		return err
	}
	if err := s.sendSequel(ctx, loaded); err != nil && ctx.Err() == nil {
		s.Report(engine.Note, "seal", "", "the hosts load the whole snapshot again: "+err.Error())
	}
	return ctx.Err()
}

func (s *Builder) sendSequel(ctx context.Context, after int64) error {
	sequel, err := s.snapshot.scratchFile(0)
	if err != nil {
		return err
	}
	if err := s.tools.FetchSequel(ctx, s.observer.Sources(), s.snapshot.held, after, sequel); err != nil {
		return err
	}
	return s.On(s.Hosts, func(h *engine.Host) error {
		content, err := os.Open(sequel)
		if err != nil {
			return err
		}
		defer content.Close()
		*s.transfer.builtOn(h), err = s.preloaded[slices.Index(s.Hosts, h)].Finish(content)
		return err
	})
}
