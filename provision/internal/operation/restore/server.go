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
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/switchover"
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
func (s *Restore) serverOf(ctx context.Context, h *engine.Host) (server, error) {
	if s.plan().Builds {
		return buildingMusterd{s}, nil
	}
	if known, found := s.supply.servers.Load(h); found {
		return known.(server), nil //nolint:forcetypeassert // only this function stores
	}
	version, err := converge.EtcdVersion(ctx, h)
	if err != nil {
		return nil, err
	}
	var found server = loadingMusterd{s}
	if version != "" {
		found = &etcd{Restore: s, version: version}
	}
	s.supply.servers.Store(h, found)
	return found, nil
}

// buildingMusterd builds its store from the unchanged snapshot.
type buildingMusterd struct{ *Restore }

func (s buildingMusterd) build(ctx context.Context, h *engine.Host) error {
	var flags []string
	if !s.plan().Sealed {
		flags = []string{"--disarm", "--admit=" + pki.HealthcheckUser}
	}
	if s.Contents.Revision != s.Saved.Revision {
		flags = append(flags, fmt.Sprint("--revision=", s.Contents.Revision))
	}
	return h.Change(ctx, "built the new database in "+datasource.BuiltDir(h), func(ctx context.Context) (err error) {
		*s.builtOn(h), err = s.tools().StartBuild(ctx, s.Observer.Sources(), placedOn(h), flags...).Finish(nil)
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
type loadingMusterd struct{ *Restore }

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
func (s *Restore) tellUnit(ctx context.Context, h *engine.Host, source string) error {
	if h.Unit().IsPod() {
		return nil
	}
	lines := "ETCD_RESTORE_SNAPSHOT=" + source + "\n"
	if s.id != "" {
		lines += "ETCD_RESTORE_ID=" + s.id + "\n"
	}
	if s.replaces != "" {
		lines += "ETCD_RESTORE_REPLACES=" + s.replaces + "\n"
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

func (s *Restore) stage(ctx context.Context, h *engine.Host, what, source string) error {
	return h.ChangeByScript(ctx, "moved "+what+" to "+stagedDir(h), remote.Command{
		Label: "move " + what + " to the data directory", Script: stageScript,
		Args: []string{h.Want.Member.DataDir, source, s.id, s.replaces, ownerOf(h)},
	})
}

// spare keeps the installation from touching the programs and the unit of a member before the switch. It
// comes before the programs are uploaded.
func (s *Restore) spare(ctx context.Context, h *engine.Host) error {
	if !h.Facts.Unit.Loaded || !s.getsData(h) {
		return nil
	}
	switchover.Divert(h)
	s.supply.spared.Store(h, true)
	return switchover.Keep(ctx, h, s.earlier.HasSwitched(h.Facts))
}

// switchPrograms makes the changes that spare has put off. A new machine gets its unit after its data.
func (s *Restore) switchPrograms(ctx context.Context, h *engine.Host) error {
	if _, spared := s.supply.spared.Load(h); !spared {
		return nil
	}
	if server := install.ProgramPath(h, install.ServerProgram); server != switchover.Installed(server) {
		s.tools().ProgramsReplaced(h)
	}
	if err := switchover.Switch(ctx, h); err != nil {
		return err
	}
	return install.Unit(ctx, h)
}
