package converge

import (
	"context"
	"fmt"

	"github.com/coreos/go-semver/semver"

	"muster/provision/engine"
	"muster/provision/etcdversion"
	"muster/provision/hint"
)

const byRestore = "set server.binary back; or run muster backup s.db, and then muster restore s.db, " +
	"which creates the cluster again with the server of the inventory"

// checkUpgrades refuses a server that cannot use the data of the one that is installed.
func (s surveyor) checkUpgrades(ctx context.Context) error {
	return s.On(s.Only(hasBegun), func(h *engine.Host) error {
		next := s.etcds[h.Name]
		if h.Facts.MemberFile != "" {
			if next == nil {
				return nil
			}
			return engine.Local(hint.Add(fmt.Errorf("%s: etcd %s cannot use the data of musterd", h.Name, next), byRestore))
		}
		program, err := s.Programs.Find(ctx, ServerProgram, h.Server.Binary, h.Facts.Architecture())
		if err != nil {
			return engine.Local(err)
		}
		if s.hasServer(h, program) {
			return nil
		}
		installed := s.installedEtcd(ctx, h)
		switch {
		case installed == nil:
			return ctx.Err()
		case next == nil:
			return engine.Local(hint.Add(fmt.Errorf("%s: musterd cannot use the data of etcd %s", h.Name, installed), byRestore))
		case next.Minor < installed.Minor && next.Minor < s.agreedMinor():
			return engine.Local(hint.Add(fmt.Errorf("%s: etcd %s cannot use the data of etcd %s", h.Name, next, installed), byRestore))
		}
		return etcdversion.CheckUpgrade(*installed, *next)
	})
}

// agreedMinor returns the minor version of the cluster, or 0 if no member tells it. It is lower than that of a member
// during an upgrade, and after etcdctl downgrade enable. That member can go back then.
func (s surveyor) agreedMinor() (minor int64) {
	for _, h := range s.Hosts {
		if v, err := semver.NewVersion(s.Seen.Of(h.Name).Metrics.Value.ClusterVersion + ".0"); err == nil {
			minor = max(minor, v.Minor)
		}
	}
	return minor
}

// installedEtcd returns the version of the etcd that has the data of the host, or nil if
// that is unknown or another server. A program that does not run must not prevent its own repair.
func (s surveyor) installedEtcd(ctx context.Context, h *engine.Host) *semver.Version {
	text := ""
	if s.Seen.Of(h.Name).Metrics.Value.Release == "" {
		text = s.Roster.Views[h.Name].Version
	}
	if !h.Unit().IsPod() {
		if told, err := EtcdVersion(ctx, h); err == nil {
			text = told
		}
	}
	version, _ := semver.NewVersion(text)
	return version
}
