package converge

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"

	"muster/provision/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/apiserver"
	"muster/provision/plan"
)

// MakePlan compares what each host should have with what it has. It is the only place that
// decides what changes.
func (s *State) MakePlan(ctx context.Context) error {
	p := &plan.Plan{Cluster: s.Cluster.Name, Changes: []plan.Change{}}
	s.postponed, s.foreseen, s.pauses, s.interims = nil, nil, nil, map[string]interim{}
	if err := s.planner().planSharing(p); err != nil {
		return err
	}
	for _, c := range s.toMake {
		p.Changes = append(p.Changes, plan.Change{Action: plan.Create, Kind: plan.Certificate, Name: c.Path, Details: []string{c.Reason}})
	}
	if len(s.Replaces) == 0 {
		p.Changes = append(p.Changes, s.ControlPlane().PlanKeys(ctx)...)
	}
	for _, h := range s.Hosts {
		if s.Readings.Of(h.Name).Settings.OrZero().Stale && len(s.Replaces) == 0 { // as after the deletion of a drop-in
			h.MarkRestartDue(true)
		}
		before, after := s.planner().planInterim(h)
		if err := s.Compare(ctx, h); err != nil {
			return err
		}
		h.Planned = slices.Concat(before, h.Planned, after)
		if err := s.planner().planOldData(ctx, h); err != nil {
			return err
		}
		s.planner().planDataMove(h)
		if planning.Restarts(h.Planned) && s.Roster.Views[h.Name].Leader != 0 {
			h.Role = engine.Rolls
		}
		s.planner().postponeRestart(h)
		s.planner().planRestoreEnd(h)
		p.Hosts = append(p.Hosts, h.Name)
		p.Changes = append(p.Changes, h.Planned...)
		if hasNewAddress(h) && len(h.Planned) > 0 {
			p.Listeners = append(p.Listeners, plan.Listener{Host: h.Name, Peer: h.PeerListenURL(), Clients: h.ClientListenURLs(), Metrics: h.MetricsListenURLs()})
		}
	}
	for _, a := range s.APIServers {
		if !a.CertificatesManagedElsewhere && !slices.Contains(p.Hosts, a.Name) {
			p.Hosts = append(p.Hosts, a.Name)
		}
		a.Planned = append([]plan.Change{}, apiserver.Plan(a)...)
		p.Changes = append(p.Changes, a.Planned...)
	}
	p.Changes = append(p.Changes, s.planner().planControlPlane(ctx, p.Changes)...)
	for _, c := range p.Changes { // the manifest of a kube-apiserver that has its certificates from another cluster
		if c.Host != "" && !slices.Contains(p.Hosts, c.Host) {
			p.Hosts = append(p.Hosts, c.Host)
		}
	}
	s.planner().markShared(p)
	moves, err := s.planner().planMoves()
	if err != nil {
		return err
	}
	p.Changes = append(p.Changes, moves...)
	p.Changes = append(p.Changes, s.planner().planKubeadm(ctx)...)
	p.Changes = append(p.Changes, s.planner().planOmissions()...)
	p.Changes = append(p.Changes, s.planner().planLockouts()...)
	if s.unfit != nil && !slices.ContainsFunc(p.Changes, func(c plan.Change) bool { return c.Host != "" && c.Action != plan.Note }) {
		return s.unfit // no other host needs a change
	}
	s.Plan = p
	for _, risk := range slices.Concat(s.judgeNames(s.Bundle), s.judgeTrust()) {
		s.planner().foresee(risk)
	}
	if s.ServerChange != nil {
		s.planner().planServerChange(p)
		s.planner().foresee(diagnosis.Allow(diagnosis.Operation{Action: diagnosis.Disconnect}, s.observation()))
		return nil
	}
	s.planner().judgeRestarts(ctx)
	return s.planner().checkEvidence(moves)
}

// planLockouts names the clients whose connections a restart ends for good.
func (s planner) planLockouts() (notes []plan.Change) {
	if s.Readings == nil || len(s.Only(func(h *engine.Host) bool { return planning.Restarts(h.Planned) })) == 0 {
		return nil
	}
	for _, f := range diagnosis.LockedOutByRestart(s.Readings.Evidence) {
		notes = append(notes, plan.Change{
			Action: plan.Note, Kind: plan.Certificate, Name: "client",
			Details: []string{"the restart locks out a client: " + f.What + "; first " + f.Remedy},
		})
	}
	return notes
}

// checkEvidence refuses the parts of a plan that rest on a member which has not answered.
func (s planner) checkEvidence(moves []plan.Change) error {
	if s.Readings == nil {
		return nil
	}
	for _, h := range s.Only(func(h *engine.Host) bool { return h.Role == engine.Rolls || s.moves(h) }) {
		// The records of a pull do not concern a new image.
		bar := s.Readings.Of(h.Name).Environment.OrZero().ImageBar
		if bar.Policy != "" || (len(bar.Records) > 0 && slices.Contains(h.Facts.Images, h.Want.Image)) {
			err := fmt.Errorf("%s: the member must restart, but would not start again: %s", h.Name, bar.Cause())
			return engine.Local(hint.Add(err, bar.Repair(h.Name).Remedy))
		}
	}
	// A member that only a certificate keeps from answering is asked again when it has the new files.
	restart := diagnosis.Operation{Action: diagnosis.Reconfigure, Names: engine.Names(s.Only(func(h *engine.Host) bool {
		return h.Role == engine.Stays && planning.Restarts(h.Planned) && !s.Readings.Of(h.Name).Untrusted
	}))}
	prune := diagnosis.Operation{Action: diagnosis.Prune}
	for _, c := range moves {
		if c.Action == plan.Remove {
			prune.Names = append(prune.Names, c.Name)
		}
	}
	if err := cmp.Or(diagnosis.Allow(prune, s.Readings.Evidence), diagnosis.Allow(restart, s.Readings.Evidence)); err != nil {
		return engine.Local(err)
	}
	return nil
}

// Compare determines the changes of one host.
func (s *State) Compare(ctx context.Context, h *engine.Host) error {
	ca, err := s.planner().caFingerprint()
	if err != nil {
		return engine.Local(err)
	}
	compared := planning.Host{Want: h.Want, Have: h.Facts, Programs: map[string]planning.Content{}, Record: s.planner().record(h, ca),
		Joins: h.Role.New(), Undecided: h.Role.New() && len(s.Roster.Members) == 0}
	if s.Roster.ClusterID != 0 {
		compared.Record.ClusterID = fmt.Sprintf("%x", s.Roster.ClusterID)
		if id := s.Roster.ID(h); id != 0 {
			compared.Record.MemberID = fmt.Sprintf("%x", id)
		}
	}
	if h.Role == engine.Replaced {
		compared.Aside = aside(h)
	}
	for _, b := range h.Want.Binaries {
		program, err := s.Programs.For(ctx, h, b)
		if err != nil {
			return engine.Local(err)
		}
		compared.Programs[b.Path] = planning.Content{SHA256: program.SHA256(), Size: program.Size()}
	}
	h.Planned = compared.Compare()
	return nil
}

// CompareAll determines the changes of all hosts for an operation that shows no plan. The
// operation itself starts the members.
func (s *State) CompareAll(ctx context.Context) error {
	return s.On(s.Hosts, func(h *engine.Host) error {
		err := s.Compare(ctx, h)
		h.Take(plan.StartMember, plan.RestartMember)
		return err
	})
}

// planMoves returns the changes of the members.
func (s planner) planMoves() ([]plan.Change, error) {
	var changes []plan.Change
	moves, err := s.Roster.Members.Moves(s.Members.Wanted())
	if err != nil {
		return nil, err
	}
	if len(s.Roster.Members) == 0 { // no member could be asked: who joins is added in any case
		if _, begun := s.surveyor().founding(); begun {
			changes = append(changes, plan.Change{
				Action: plan.Note, Kind: plan.Member, Name: s.Cluster.Name,
				Details: []string{"no member answers, so the member list is unknown; muster asks again before it changes a member that this plan does not list"},
			})
		}
		for _, h := range s.Only(func(h *engine.Host) bool { return h.Role.New() }) {
			moves = append(moves, planning.Move{Action: plan.Add, Name: h.Name, PeerURL: h.Want.Member.PeerURL},
				planning.Move{Action: plan.Promote, Name: h.Name})
		}
	}
	for _, move := range moves {
		if change, ok := move.Change(); ok {
			changes = append(changes, change)
		}
	}
	return changes, nil
}

// markShared marks the certificates that other clusters with the same CA have, too: all but
// those of the hosts.
func (s planner) markShared(p *plan.Plan) {
	if len(s.Cluster.Siblings()) == 0 {
		return
	}
	for i := range p.Changes {
		c := &p.Changes[i]
		own := path.Base(c.Name) == "server.crt" || path.Base(c.Name) == "peer.crt"
		c.Shared = c.Shared || c.Kind == plan.Certificate && !own
	}
}

// record returns what the host should remember. It keeps the IDs that it has.
func (s planner) record(h *engine.Host, ca string) actual.Record {
	want := h.Facts.Record
	if want.DataDir != h.Want.Member.DataDir {
		want.DataMount = ""
	}
	want.Copy, want.Spares = s.Copy.Is, s.Copy.Spares
	want.Leaving, want.Saved = false, "" // the operation keeps the host
	want.Cluster, want.Token = s.Cluster.Name, s.Cluster.Token
	want.Member, want.DataDir, want.CA = h.Name, h.Want.Member.DataDir, ca
	return want
}

// caFingerprint returns the fingerprint of the CA; empty when there is none yet.
func (s planner) caFingerprint() (string, error) {
	if len(s.Bundle.CA) == 0 {
		return "", nil
	}
	sums, err := actual.Fingerprints(s.Bundle.CA)
	if err != nil {
		return "", err
	}
	return sums[0], nil
}
