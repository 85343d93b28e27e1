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
func (s *Restore) Preload(ctx context.Context) error {
	if err := s.Distribute(ctx); err != nil {
		return err
	}
	s.supply.preloaded = make([]*datasource.Build, len(s.Hosts))
	err := s.On(s.Hosts, func(h *engine.Host) error {
		if err := s.Upload(ctx, h); err != nil {
			return err
		}
		return h.Change(ctx, "loaded the snapshot into "+datasource.BuiltDir(h), func(ctx context.Context) error {
			build := s.tools().StartBuild(ctx, s.Observer.Sources(), placedOn(h), "--await-sequel")
			s.supply.preloaded[slices.Index(s.Hosts, h)] = build
			return withBuildHint(build.Loaded())
		})
	})
	if err != nil {
		s.endPreload()
		s.discard(ctx, s.Hosts)
	}
	return err
}

func (s *Restore) endPreload() {
	for _, build := range s.supply.preloaded {
		if build != nil {
			_, _ = build.Finish(nil) // without a sequel it removes its store
		}
	}
}

// Advance replaces the snapshot of Preload by a later one at HOST:PATH, and gives the hosts only the changes
// between the two. If the cluster has compacted those, Distribute and Build are left to do all the work.
func (s *Restore) Advance(ctx context.Context, file string, contents snapshot.Contents) error {
	defer s.endPreload()
	loaded := s.Saved.Revision
	s.File, s.Saved, s.Contents, s.supply.held = "", contents, contents, datasource.ParseHeld(s.Observer.Sources(), file)
	s.follow(s.decide(strategy.Sound))
	if err := s.placeHeld(ctx); err != nil {
		return err
	}
	if err := s.sendSequel(ctx, loaded); err != nil && ctx.Err() == nil {
		s.Report(engine.Note, "seal", "", "the hosts load the whole snapshot again: "+err.Error())
	}
	return ctx.Err()
}

func (s *Restore) sendSequel(ctx context.Context, after int64) error {
	sequel, err := s.scratchFile(0)
	if err != nil {
		return err
	}
	if err := s.tools().FetchSequel(ctx, s.Observer.Sources(), s.supply.held, after, sequel); err != nil {
		return err
	}
	return s.On(s.Hosts, func(h *engine.Host) error {
		content, err := os.Open(sequel)
		if err != nil {
			return err
		}
		defer content.Close()
		*s.builtOn(h), err = s.supply.preloaded[slices.Index(s.Hosts, h)].Finish(content)
		return err
	})
}
