package restore

import (
	"context"
	"fmt"
	"slices"

	"muster/kvserver/report"
	"muster/provision/base/plural"
	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/datasource"
)

func (s *Restore) builtOn(h *engine.Host) *report.Prepared {
	return &s.supply.built[slices.Index(s.Hosts, h)]
}

// hasStore reports whether a musterd has built its store in this run.
func (s *Restore) hasStore(h *engine.Host) bool {
	return len(s.supply.built) > 0 && *s.builtOn(h) != report.Prepared{}
}

// Build has each host build its new data beside its member, and compares the results.
func (s *Restore) Build(ctx context.Context) error {
	hosts := s.Only(func(h *engine.Host) bool { return s.getsData(h) && s.needsSnapshot(h) })
	err := s.On(hosts, func(h *engine.Host) error {
		server, err := s.serverOf(ctx, h)
		if err != nil {
			return err
		}
		return withBuildHint(server.build(ctx, h))
	})
	if err == nil {
		err = s.compareBuilt()
	}
	if err != nil {
		s.discard(ctx, hosts)
	}
	return err
}

func withBuildHint(err error) error {
	if err == nil || hint.Of(err) != "" {
		return err
	}
	return hint.Add(err, "no data was replaced; correct the cause and run the same command again, or use another snapshot")
}

func (s *Restore) compareBuilt() error {
	hosts := s.Only(s.hasStore)
	for _, h := range hosts {
		got, first := s.builtOn(h), s.builtOn(hosts[0])
		switch {
		case got.Revision != s.Contents.Revision || got.Keys != int64(s.Contents.Keys):
			return engine.Local(withBuildHint(fmt.Errorf("the new database of %s has %s at revision %d, but should have %d at revision %d",
				h.Name, plural.Of(got.Keys, "key"), got.Revision, s.Contents.Keys, s.Contents.Revision)))
		case got.Hash != first.Hash:
			return engine.Local(hint.Add(fmt.Errorf("the new databases of %s and %s differ", hosts[0].Name, h.Name),
				"no data was replaced; check the memory and the disks of both hosts"))
		}
	}
	return nil
}

// discard gives the members their disk space back after a failed build. It also removes the snapshot,
// which may be damaged, unless a later run needs this copy to resume.
func (s *Restore) discard(ctx context.Context, hosts []*engine.Host) {
	err := s.On(hosts, func(h *engine.Host) error {
		if h == s.supply.held.Host && (s.earlier.Blocks() || h.Facts.Adoption.Begun()) {
			return datasource.Remove(ctx, h, datasource.BuiltDir(h))
		}
		return datasource.Remove(ctx, h, datasource.BuiltDir(h), Placed(h))
	})
	if err != nil {
		s.Log.Info("cannot remove temporary files", "error", err)
	}
}
