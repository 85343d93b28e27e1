package converge

import (
	"context"

	"github.com/coreos/go-semver/semver"

	"muster/provision/engine"
	"muster/provision/etcdversion"
)

// checkUpgrades refuses an etcd that damages the data of the etcd that is installed.
func (s surveyor) checkUpgrades(ctx context.Context) error {
	return s.On(s.Hosts, func(h *engine.Host) error {
		if h.Server.Binary == "" || !hasBegun(h) {
			return nil
		}
		program, err := s.Programs.Find(ctx, ServerProgram, h.Server.Binary, h.Facts.Architecture())
		if err != nil {
			return engine.Local(err)
		}
		if h.Facts.Files[ProgramPath(h, ServerProgram)].SHA256 == program.SHA256() {
			return nil
		}
		next := etcdversion.Of(program.Content())
		if next == nil {
			return nil
		}
		installed, err := s.installedEtcd(ctx, h)
		if installed == nil || err != nil {
			return err
		}
		return etcdversion.CheckUpgrade(*installed, *next)
	})
}

// installedEtcd returns the version of the etcd that has the data of the host, or nil if
// that is unknown or another server.
func (s surveyor) installedEtcd(ctx context.Context, h *engine.Host) (*semver.Version, error) {
	text := s.Roster.Views[h.Name].Version
	if !h.Unit().IsPod() {
		if _, found := h.Facts.Files[ProgramPath(h, ServerProgram)]; !found {
			return nil, nil
		}
		var err error
		if text, err = EtcdVersion(ctx, h); err != nil || text == "" {
			return nil, err
		}
	}
	version, _ := semver.NewVersion(text)
	return version, nil
}
