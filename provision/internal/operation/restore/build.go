package restore

import (
	"context"
	"fmt"
	"sync"

	"muster/provision/base/plural"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/datasource"
)

// Builder builds the new data on each host, beside its running member.
type Builder struct {
	*engine.Run
	observer *converge.Observer
	tools    *datasource.Reader
	snapshot *Snapshot
	plan     *restorePlan
	transfer *Transfer

	// servers has the results of serverOf, by host.
	servers sync.Map
	// preloaded are the builds that wait for a sequel, in the order of the hosts.
	preloaded []*datasource.Build
}

// Build has each host build its new data beside its member, and compares the results.
func (s *Builder) Build(ctx context.Context) error {
	hosts := s.Only(func(h *engine.Host) bool { return s.plan.getsData(h) && s.transfer.needsSnapshot(h) })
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

func (s *Builder) compareBuilt() error {
	hosts := s.Only(s.transfer.hasStore)
	for _, h := range hosts {
		got, first := s.transfer.builtOn(h), s.transfer.builtOn(hosts[0])
		switch {
		case got.Revision != s.snapshot.Contents.Revision || got.Keys != int64(s.snapshot.Contents.Keys):
			return engine.Local(withBuildHint(fmt.Errorf("the new database of %s has %s at revision %d, but should have %d at revision %d",
				h.Name, plural.Of(got.Keys, "key"), got.Revision, s.snapshot.Contents.Keys, s.snapshot.Contents.Revision)))
		case got.Hash != first.Hash:
			return engine.Local(hint.Add(fmt.Errorf("the new databases of %s and %s differ", hosts[0].Name, h.Name),
				"no data was replaced; check the memory and the disks of both hosts"))
		}
	}
	return nil
}

// discard gives the members their disk space back after a failed build. It also removes the snapshot,
// which may be damaged, unless a later run needs this copy to resume.
func (s *Builder) discard(ctx context.Context, hosts []*engine.Host) {
	err := s.On(hosts, func(h *engine.Host) error {
		if h == s.snapshot.held.Host && (s.plan.earlier.Blocks() || h.Facts.Adoption.Begun()) {
			return datasource.Remove(ctx, h, datasource.BuiltDir(h))
		}
		return datasource.Remove(ctx, h, datasource.BuiltDir(h), Placed(h))
	})
	if err != nil {
		s.Log.Info("cannot remove temporary files", "error", err)
	}
}
