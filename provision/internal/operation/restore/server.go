package restore

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"

	"muster/pki"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/step/datasource"
	"muster/provision/remote"
)

// server is how the program of a host gets its new data.
type server interface {
	// build does all that takes time or can fail, beside the running member.
	build(ctx context.Context, h *engine.Host) error
	// switchOver calls retire, which takes the old data away, and renames the result of build.
	switchOver(ctx context.Context, h *engine.Host, retire func() error) error
}

// serverOf asks the program that the host gets.
func (s *Builder) serverOf(ctx context.Context, h *engine.Host) (server, error) {
	if s.plan.course().Builds {
		return buildingMusterd{s}, nil
	}
	if known, found := s.servers.Load(h); found {
		return known.(server), nil //nolint:forcetypeassert // only this function stores
	}
	version, err := converge.EtcdVersion(ctx, h)
	if err != nil {
		return nil, err
	}
	var found server = loadingMusterd{s}
	if version != "" {
		found = &etcd{Builder: s, version: version}
	}
	s.servers.Store(h, found)
	return found, nil
}

// buildingMusterd builds its store from the unchanged snapshot.
type buildingMusterd struct{ *Builder }

func (s buildingMusterd) build(ctx context.Context, h *engine.Host) error {
	var flags []string
	if !s.plan.course().Sealed {
		flags = []string{"--disarm", "--admit=" + pki.HealthcheckUser}
	}
	if s.snapshot.Contents.Revision != s.snapshot.Saved.Revision {
		flags = append(flags, fmt.Sprint("--revision=", s.snapshot.Contents.Revision))
	}
	return h.Change(ctx, "built the new database in "+datasource.BuiltDir(h), func(ctx context.Context) (err error) {
		*s.transfer.builtOn(h), err = s.tools.StartBuild(ctx, s.observer.Sources(), placedOn(h), flags...).Finish(nil)
		return err
	})
}

func (s buildingMusterd) switchOver(ctx context.Context, h *engine.Host, retire func() error) error {
	if err := s.tellUnit(ctx, h, stagedDir(h)); err != nil {
		return err
	}
	if err := retire(); err != nil {
		return err
	}
	return s.stage(ctx, h, "the new database", datasource.BuiltDir(h))
}

// loadingMusterd builds nothing: it loads the snapshot at its start. It is for a musterd in server.binary.
type loadingMusterd struct{ *Builder }

func (loadingMusterd) build(context.Context, *engine.Host) error { return nil }

func (s loadingMusterd) switchOver(ctx context.Context, h *engine.Host, retire func() error) error {
	if err := s.tellUnit(ctx, h, Placed(h)); err != nil {
		return err
	}
	if err := retire(); err != nil || !h.Unit().IsPod() {
		return err
	}
	return s.stage(ctx, h, "the snapshot", Placed(h))
}

// tellUnit keeps a unit from starting a new member without the source.
func (s *Builder) tellUnit(ctx context.Context, h *engine.Host, source string) error {
	if h.Unit().IsPod() {
		return nil
	}
	lines := "ETCD_RESTORE_SNAPSHOT=" + source + "\n"
	if s.plan.id != "" {
		lines += "ETCD_RESTORE_ID=" + s.plan.id + "\n"
	}
	if s.plan.replaces != "" {
		lines += "ETCD_RESTORE_REPLACES=" + s.plan.replaces + "\n"
	}
	return h.Remote.WriteFile(ctx, remote.File{Path: h.Want.Paths.Environment, Mode: 0o644, Owner: "root", Group: "root"}, []byte(lines))
}

//go:embed stage.sh
var stageScript string

// stagedDir is the directory that stageScript makes.
func stagedDir(h *engine.Host) string { return hostdata.Staged(h.Want.Member.DataDir) }

func ownerOf(h *engine.Host) string {
	return cmp.Or(h.Want.Account.User, "root") + ":" + cmp.Or(h.Want.Account.Group, "root")
}

func (s *Builder) stage(ctx context.Context, h *engine.Host, what, source string) error {
	return h.ChangeByScript(ctx, "moved "+what+" to "+stagedDir(h), remote.Command{
		Label: "move " + what + " to the data directory", Script: stageScript,
		Args: []string{h.Want.Member.DataDir, source, s.plan.id, s.plan.replaces, ownerOf(h)},
	})
}
