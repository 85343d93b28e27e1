package converge

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"muster/pki"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/preflight"
	"muster/provision/plan"
)

// Surveyor gives each host its role.
type Surveyor struct {
	*engine.Run
	pki       *pki.Store
	members   *membership.Cluster
	desired   *Desired
	observer  *Observer
	omissions *Omissions
	checks    *Checks

	toMake    []pki.Change      // certificates that do not exist yet
	wrongData map[string]uint64 // IDs of the members to replace whose data is wrong, by host
}

// Survey determines what each host should have from the facts of all hosts, the certificates
// on the workstation and the answers of the members. It changes nothing.
func (s *Surveyor) Survey(ctx context.Context) error {
	bundle, toMake, err := s.pki.Examine(s.desired.certificateSpec())
	if err != nil {
		return engine.Local(err)
	}
	s.desired.Identify(bundle)
	s.toMake, s.desired.keepsRenewed = toMake, true
	s.observer.Roster, s.members.Replaced = membership.Roster{}, nil
	if err := s.askRunning(ctx); err != nil {
		return engine.Local(err)
	}
	s.leaveOutLost()
	if err := s.assignRoles(); err != nil {
		return err
	}
	return s.desired.Update()
}

// askRunning asks the running members for the roster. The bundle lacks a client certificate that
// is to be renewed, so it uses the one in the directory.
func (s *Surveyor) askRunning(ctx context.Context) error {
	running := s.Only(func(h *engine.Host) bool {
		_, apart := s.observer.Findings.With(diagnosis.Split).About(h.Name) // it has the member list of another cluster
		return h.Facts.Unit.Running() && !apart
	})
	if len(running)+len(s.members.Former) == 0 {
		return nil
	}
	client, err := s.pki.ValidClient()
	switch {
	case err == nil:
		s.members.Client = client
		return s.observer.Ask(ctx, running)
	case len(s.Replaces)+len(s.members.Former) > 0:
		return s.cannotAsk(err)
	}
	return nil // apply creates the certificate, and asks then
}

// assignRoles determines which members stay, create the cluster, join it or are replaced, and
// with that what each member is told about the cluster.
func (s *Surveyor) assignRoles() error {
	for _, h := range s.Hosts {
		h.Role = engine.Stays
	}
	if err := s.markReplaced(); err != nil {
		return err
	}
	founding, begun := s.founding()
	s.desired.bootstraps = map[string]desired.Bootstrap{}
	for _, h := range s.Hosts {
		own, known := planning.BootstrapOf(h.Facts.Files[h.Unit().Path].Text)
		switch {
		case h.Role == engine.Replaced:
		case hasBegun(h) && known:
			s.desired.bootstraps[h.Name] = own
		case hasBegun(h):
		case !begun || s.founds(h, founding):
			s.desired.bootstraps[h.Name] = founding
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
func (s *Surveyor) founding() (b desired.Bootstrap, begun bool) {
	b, begun = desired.Founding(s.Cluster), len(s.members.Former) > 0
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
func (s *Surveyor) founds(h *engine.Host, founding desired.Bootstrap) bool {
	if s.observer.isRestored() {
		// Without the snapshot, the member would create an empty cluster beside the restored one.
		return h.Facts.Restoring.Moved && !h.Facts.Restoring.Prepared
	}
	if len(s.observer.Roster.Members) > 0 {
		l, ok := s.observer.Roster.Members.Find(h.Want.Member)
		return ok && l.Name != "" && len(l.ClientURLs) == 0
	}
	verified := func(h *engine.Host) bool { return h.Facts.Record.ClusterID != "" }
	return !slices.ContainsFunc(s.Hosts, verified) && slices.Contains(planning.Names(founding), h.Name)
}

// predictBootstraps determines what each joining member will be told if nothing changes in
// between.
func (s *Surveyor) predictBootstraps() {
	members, want := s.observer.Roster.Members, s.members.Wanted()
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
			s.desired.bootstraps[move.Name] = members.Joining(want)
		}
		members = members.After(*move, wanted)
	}
}

// SurveyFit is Survey that leaves out a minority of unfit hosts. While a host is left out, no new
// member joins: it would raise the quorum.
func (s *Surveyor) SurveyFit(ctx context.Context) error {
	if err := s.Survey(ctx); err != nil {
		return err
	}
	before := len(s.Hosts)
	// A problem with the certificates concerns all hosts, and has its own command.
	if _, all := s.observer.Findings.Having(diagnosis.StopsSigning).First(); !all {
		err := s.omissions.WithoutUnfit(
			preflight.Privilege, preflight.Machine, preflight.Name, preflight.Pod, preflight.Space, preflight.Clock,
			preflight.AsRoot(preflight.Ports(nil), preflight.OwnData, s.checks.checkPlacement),
		)
		if err != nil {
			return err
		}
	}
	for _, h := range s.Only(func(h *engine.Host) bool { return h.Role == engine.Joins && s.members.KeepOthers }) {
		s.omissions.leaveOut(&engine.Error{Step: "plan", Host: h.Name, Err: errors.New("no member is added while a host is left out")})
	}
	if len(s.Hosts) == before {
		return nil
	}
	return s.Survey(ctx)
}
