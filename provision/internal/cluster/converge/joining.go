package converge

import (
	"context"
	"fmt"
	"slices"

	"github.com/coreos/go-semver/semver"

	"muster/provision/etcdclient"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/etcdbinary"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/preflight"
)

const changeServerFirst = "migrate to the other server on the present hosts first, with muster apply; " +
	"or keep the present server for the new hosts"

// RunningServers returns the servers of the members that new ones will join; none if no host joins. Members that
// are about to leave count, too: the new ones get their data from them.
func (s *Observer) RunningServers(ctx context.Context) (all []collector.Server) {
	if !slices.ContainsFunc(s.Hosts, joins) {
		return nil
	}
	config, err := etcdclient.TLS(s.members.CA, s.members.Client)
	if err != nil { // then no member has answered
		return nil
	}
	for _, l := range s.Roster.Members {
		at := slices.IndexFunc(s.Hosts, func(h *engine.Host) bool { return s.Roster.Views[h.Name].MemberID == l.ID })
		switch {
		case !l.Alive || l.Replaced:
		case at >= 0:
			h := s.Hosts[at]
			all = append(all, collector.ServerOn(ctx, collector.TargetHost(h), s.Roster.Views[h.Name], s.Readings.Of(h.Name).Metrics))
		case len(l.ClientURLs) > 0:
			all = append(all, collector.ServerAt(ctx, collector.TargetHost(s.Hosts[0]), config, l.Name, l.ClientURLs[0]))
		}
	}
	return all
}

func joins(h *engine.Host) bool { return h.Role.New() }

// checkJoining refuses new members that the running ones could not work with. etcd adds such a member
// to its list first, and some take over the cluster although the same step is unsafe in place.
func (s *Servers) checkJoining(ctx context.Context, found *preflight.Error) {
	running := s.observer.RunningServers(ctx)
	for _, r := range running {
		if r.Unknown != "" {
			s.Report(engine.Warning, "preflight", "", fmt.Sprintf("it is unknown whether %s runs musterd or etcd: %s", r.Name, r.Unknown))
		}
	}
	for _, h := range s.Only(joins) {
		others := slices.DeleteFunc(slices.Clone(running), func(r collector.Server) bool { return s.hasServerOf(ctx, r.Name, h) })
		if cause := whyNotJoin(s.desired.etcds[h.Name], others); cause != "" {
			found.Add(h.Name, cause, changeServerFirst)
		}
		s.checkJoiningQuota(found, h, running)
	}
}

// hasServerOf reports whether a member has the program that a new host gets.
func (s *Servers) hasServerOf(ctx context.Context, name string, joining *engine.Host) bool {
	return slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool {
		if h.Name != name || h.Server.Binary != joining.Server.Binary {
			return false
		}
		program, err := s.programs.Find(ctx, install.ServerProgram, h.Server.Binary, h.Facts.Architecture())
		return err == nil && s.hasServer(h, program)
	})
}

// whyNotJoin applies the rules for a change in place to a new member. next is its version of etcd; nil for musterd,
// whose releases package provision compares.
func whyNotJoin(next *semver.Version, running []collector.Server) string {
	for _, r := range running {
		switch {
		case r.Musterd && next != nil:
			return fmt.Sprintf("etcd %s cannot join a cluster of musterd, which %s runs", next, r.Name)
		case r.Musterd || r.Version == nil:
		case next == nil && r.Unknown == "":
			return fmt.Sprintf("musterd cannot join a cluster of etcd: %s runs etcd %s", r.Name, r.Version)
		case next == nil:
		case next.Minor < r.Version.Minor && next.Minor < r.AgreedMinor:
			return fmt.Sprintf("etcd %s cannot join a newer cluster: %s runs etcd %s", next, r.Name, r.Version)
		default:
			if err := etcdbinary.CheckUpgrade(*r.Version, *next); err != nil {
				return fmt.Sprintf("etcd %s must not join %s: %v", next, r.Name, err)
			}
		}
	}
	return ""
}
