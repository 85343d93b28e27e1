package converge

import (
	"cmp"
	"context"
	"slices"
	"time"

	"muster/provision/etcdclient"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/connpool"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/membership"
	"muster/provision/plan"
)

// Survey determines what each host should have from the facts of all hosts, the certificates
// on the workstation and the answers of the members. It changes nothing.
func (s *State) Survey(ctx context.Context) error {
	bundle, toMake, err := s.PKI.Examine(s.surveyor().certificateSpec())
	if err != nil {
		return engine.Local(err)
	}
	s.Identify(bundle)
	s.toMake, s.keepsRenewed = toMake, true
	s.Roster, s.Members.Replaced = membership.Roster{}, nil
	if err := s.surveyor().askRunning(ctx); err != nil {
		return engine.Local(err)
	}
	s.surveyor().leaveOutLost()
	if err := s.surveyor().assignRoles(); err != nil {
		return err
	}
	return s.UpdateWant()
}

// ConnectMembers begins new connections to the members, whose handshakes then take no time of their own.
// The survey finds and reports all failures.
func (s *State) ConnectMembers(ctx context.Context) {
	ca, pair, err := s.PKI.OpenClient()
	if err != nil {
		return
	}
	config, err := etcdclient.TLS(ca, pair)
	if err != nil {
		return
	}
	for _, h := range s.Hosts {
		members := connpool.Through(h.Remote)
		members.Reset()                                                 // the operator may have taken long to answer
		go members.Reach(ctx, h.Serving.ClientURL, config, time.Second) //nolint:errcheck // see above
	}
}

// askRunning asks the running members for the roster. The bundle lacks a client certificate that
// is to be renewed, so it uses the one in the directory.
func (s surveyor) askRunning(ctx context.Context) error {
	running := s.Only(func(h *engine.Host) bool {
		_, apart := s.Findings.With(diagnosis.Split).About(h.Name) // it has the member list of another cluster
		return h.Facts.Unit.Running() && !apart
	})
	if len(running)+len(s.Members.Former) == 0 {
		return nil
	}
	client, err := s.PKI.ValidClient()
	switch {
	case err == nil:
		s.Members.Client = client
		return s.Ask(ctx, running)
	case len(s.Replaces)+len(s.Members.Former) > 0:
		return s.cannotAsk(err)
	}
	return nil // apply creates the certificate, and asks then
}

// Ask determines the roster from the members of some hosts. It asks those whose answer is not in Readings.
func (s *State) Ask(ctx context.Context, hosts []*engine.Host) error {
	c, err := s.Members.NewClients()
	if err != nil {
		return err
	}
	defer c.Close()
	known := map[string]etcdclient.View{}
	for _, h := range hosts {
		if answer := s.Readings.Of(h.Name).Member.OrZero(); answer.Led() && answer.OwnRoute {
			known[h.Name] = answer.View
		}
	}
	s.Roster = c.Ask(ctx, hosts, known)
	return nil
}

// assignRoles determines which members stay, create the cluster, join it or are replaced, and
// with that what each member is told about the cluster.
func (s surveyor) assignRoles() error {
	for _, h := range s.Hosts {
		h.Role = engine.Stays
	}
	if err := s.markReplaced(); err != nil {
		return err
	}
	founding, begun := s.founding()
	s.bootstraps = map[string]desired.Bootstrap{}
	for _, h := range s.Hosts {
		own, known := planning.BootstrapOf(h.Facts.Files[h.Unit().Path].Text)
		switch {
		case h.Role == engine.Replaced:
		case hasBegun(h) && known:
			s.bootstraps[h.Name] = own
		case hasBegun(h):
		case !begun || s.founds(h, founding):
			s.bootstraps[h.Name] = founding
		default:
			h.Role = engine.Joins
		}
	}
	s.predictBootstraps()
	return s.checkFormer()
}

// hasBegun reports whether the host's member has data, or is about to create it.
func hasBegun(h *engine.Host) bool {
	return h.Role != engine.Replaced && (h.Facts.Data == actual.DataFilled || h.Facts.MemberRuns())
}

// founding returns what the founding members were told about the cluster; begun reports whether
// one of them has started.
func (s surveyor) founding() (b desired.Bootstrap, begun bool) {
	b, begun = desired.Founding(s.Cluster), len(s.Members.Former) > 0
	for _, h := range s.Hosts {
		if h.Facts.Record.ClusterID != "" {
			begun = true
		}
		own, known := planning.BootstrapOf(h.Facts.Files[h.Unit().Path].Text)
		if h.Facts.Record != (actual.Record{}) { // an interrupted first apply has written that unit, and a reboot may start it
			b.TokenSuffix = cmp.Or(b.TokenSuffix, own.TokenSuffix)
		}
		if !hasBegun(h) {
			continue
		}
		begun = true
		if known && own.State == "new" {
			return own, true
		}
	}
	return b, begun
}

// founds reports whether a host without data belongs to the founding members, of which some
// have started. After the cluster was verified, all of them have.
func (s surveyor) founds(h *engine.Host, founding desired.Bootstrap) bool {
	if s.isRestored() {
		// Without the snapshot, the member would create an empty cluster beside the restored one.
		return h.Facts.Restoring.Moved && !h.Facts.Restoring.Prepared
	}
	if len(s.Roster.Members) > 0 {
		l, ok := s.Roster.Members.Find(h.Want.Member)
		return ok && l.Name != "" && len(l.ClientURLs) == 0
	}
	verified := func(h *engine.Host) bool { return h.Facts.Record.ClusterID != "" }
	return !slices.ContainsFunc(s.Hosts, verified) && slices.Contains(planning.Names(founding), h.Name)
}

// isRestored reports whether the members come from a restore that has not ended.
func (s surveyor) isRestored() bool {
	state := collector.TargetOf(s.Run).Phase()
	return slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool { return h.Facts.Restoring.Snapshot != "" && !state.IsOutdated(h.Facts) })
}

// hadData reports whether a listed member has had data. One that a restore has created has, even if it has never started.
func (s surveyor) hadData(h *engine.Host, l planning.Listed) bool {
	return len(l.ClientURLs) > 0 || (l.Name != "" && s.isRestored() && !h.Facts.Restoring.Moved)
}

// predictBootstraps determines what each joining member will be told if nothing changes in
// between.
func (s surveyor) predictBootstraps() {
	members, want := s.Roster.Members, s.Members.Wanted()
	for {
		move, err := members.Next(want)
		if err != nil || move == nil {
			return // the checks report it
		}
		i := slices.IndexFunc(s.Hosts, func(h *engine.Host) bool { return h.Name == move.Name })
		var wanted desired.Member
		if i >= 0 {
			wanted = want[i]
		}
		if move.Action == plan.Start {
			s.bootstraps[move.Name] = members.Joining(want)
		}
		members = members.After(*move, wanted)
	}
}
