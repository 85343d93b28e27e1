package converge

import (
	"context"
	"slices"

	"github.com/coreos/go-semver/semver"

	"muster/kvserver/report"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/install"
	"muster/provision/remote"
)

// ChooseToken gives a new cluster a random token, and so an ID of its own. It follows the approval, so no plan depends on it.
// A first apply needs all hosts, so a repeated one finds the token if any unit has it.
func (s *Surveyor) ChooseToken() error {
	founding, begun := s.founding()
	if begun || founding.TokenSuffix != "" || s.Cluster.SetsToken() {
		return nil
	}
	founding.TokenSuffix = report.NewTokenSuffix()
	for _, h := range s.Hosts {
		s.desired.bootstraps[h.Name] = founding
	}
	return s.desired.Update()
}

// checkTokenSupport drops the suffix of the token if the hosts get the musterd of the release before, as in a rollback.
func (s *Servers) checkTokenSupport(ctx context.Context) error {
	var servers []*remote.Payload
	for _, h := range s.Hosts {
		server, err := s.programs.Find(ctx, install.ServerProgram, h.Server.Binary, h.Facts.Architecture())
		if err != nil {
			return engine.Local(err)
		}
		if !slices.Contains(servers, server) {
			servers = append(servers, server)
		}
	}
	s.desired.noTokenSuffix = slices.ContainsFunc(servers, func(server *remote.Payload) bool {
		release, _ := semver.NewVersion(report.ReleaseOfProgram(server.Content())) // nil for etcd
		return release != nil && release.LessThan(semver.Version{Minor: 12})
	})
	if !s.desired.noTokenSuffix {
		return nil
	}
	return s.desired.Update()
}
