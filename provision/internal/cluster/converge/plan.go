package converge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"muster/provision/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/membership"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// Planner decides what changes.
type Planner struct {
	*engine.Run
	members      *membership.Cluster
	risks        *Risks
	desired      *Desired
	observer     *Observer
	omissions    *Omissions
	approval     *Approval
	kubernetes   *Kubernetes
	certificates *Certificates
	migration    *Migration
	surveyor     *Surveyor
	installer    *Installer
}

// MakePlan compares what each host should have with what it has. It is the only place that
// decides what changes.
func (s *Planner) MakePlan(ctx context.Context) error {
	p := &plan.Plan{Cluster: s.Cluster.Name, Changes: []plan.Change{}}
	s.omissions.postponed, s.risks.foreseen, s.risks.pauses, s.certificates.interims = nil, nil, nil, map[string]interim{}
	if err := s.certificates.planSharing(p); err != nil {
		return err
	}
	for _, c := range s.surveyor.toMake {
		p.Changes = append(p.Changes, plan.Change{Action: plan.Create, Kind: plan.Certificate, Name: c.Path, Details: []string{c.Reason}})
	}
	if len(s.Replaces) == 0 {
		p.Changes = append(p.Changes, s.kubernetes.ControlPlane().PlanKeys(ctx)...)
	}
	for _, h := range s.Hosts {
		if err := s.planHost(ctx, h); err != nil {
			return err
		}
		p.Hosts = append(p.Hosts, h.Name)
		p.Changes = append(p.Changes, h.Planned...)
		if hasNewAddress(h) && len(h.Planned) > 0 {
			p.Listeners = append(p.Listeners, plan.Listener{
				Host: h.Name, Peer: h.PeerListenURL(), Clients: h.ClientListenURLs(), Metrics: h.MetricsListenURLs(),
			})
		}
	}
	for _, a := range s.APIServers {
		if !a.CertificatesManagedElsewhere && !slices.Contains(p.Hosts, a.Name) {
			p.Hosts = append(p.Hosts, a.Name)
		}
		a.Planned = append([]plan.Change{}, apiserver.Plan(a)...)
		p.Changes = append(p.Changes, a.Planned...)
	}
	p.Changes = append(p.Changes, s.kubernetes.planControlPlane(ctx, p.Changes)...)
	for _, c := range p.Changes { // the manifest of a kube-apiserver that has its certificates from another cluster
		if c.Host != "" && !slices.Contains(p.Hosts, c.Host) {
			p.Hosts = append(p.Hosts, c.Host)
		}
	}
	s.markShared(p)
	moves, err := s.planMoves()
	if err != nil {
		return err
	}
	p.Changes = append(p.Changes, moves...)
	p.Changes = append(p.Changes, s.planKubeadm(ctx)...)
	p.Changes = append(p.Changes, s.planOmissions()...)
	p.Changes = append(p.Changes, s.planLockouts()...)
	if s.omissions.unfit != nil && !slices.ContainsFunc(p.Changes,
		func(c plan.Change) bool { return c.Host != "" && c.Action != plan.Note }) {
		return s.omissions.unfit // no other host needs a change
	}
	s.approval.Plan = p
	for _, risk := range slices.Concat(s.certificates.judgeNames(s.desired.Bundle), s.certificates.judgeTrust()) {
		s.risks.foresee(risk)
	}
	if s.migration.ServerChange != nil {
		s.migration.planServerChange(p)
		s.risks.foresee(diagnosis.Allow(diagnosis.Operation{Action: diagnosis.Disconnect}, s.observer.observation()))
		return nil
	}
	s.judgeRestarts(ctx)
	return s.checkEvidence(moves)
}

// planHost decides the changes of one controller.
func (s *Planner) planHost(ctx context.Context, h *engine.Host) error {
	if s.observer.Readings.Of(h.Name).Settings.OrZero().Stale && len(s.Replaces) == 0 { // as after the deletion of a drop-in
		h.MarkRestartDue(true)
	}
	before, after := s.certificates.planInterim(h)
	if err := s.installer.Compare(ctx, h); err != nil {
		return err
	}
	h.Planned = slices.Concat(before, h.Planned, after)
	if err := s.planOldData(ctx, h); err != nil {
		return err
	}
	s.planDataMove(h)
	if planning.Restarts(h.Planned) && s.observer.Roster.Views[h.Name].Leader != 0 {
		h.Role = engine.Rolls
	}
	s.postponeRestart(h)
	s.planRestoreEnd(h)
	return nil
}

// planLockouts names the clients whose connections a restart ends for good.
func (s *Planner) planLockouts() (notes []plan.Change) {
	if s.observer.Readings == nil || len(s.Only(func(h *engine.Host) bool { return planning.Restarts(h.Planned) })) == 0 {
		return nil
	}
	// This is no refusal: the restart may be the repair of that member, and the others name the clients that use all members.
	for _, r := range diagnosis.UnknownClients(s.observer.Readings.Evidence) {
		s.Report(engine.Warning, "plan", r.Where, "it is not known whether the restart locks out a client of this member: "+r.Err.Error())
	}
	for _, f := range diagnosis.LockedOutByRestart(s.observer.Readings.Evidence) {
		notes = append(notes, plan.Change{
			Action: plan.Note, Kind: plan.Certificate, Name: "client",
			Details: []string{"the restart locks out a client: " + f.What + "; first " + f.Remedy},
		})
	}
	return notes
}

// checkEvidence refuses the parts of a plan that rest on a member which has not answered.
func (s *Planner) checkEvidence(moves []plan.Change) error {
	if s.observer.Readings == nil {
		return nil
	}
	for _, h := range s.Only(func(h *engine.Host) bool { return h.Role == engine.Rolls || s.desired.moves(h) }) {
		// The records of a pull do not concern a new image.
		bar := s.observer.Readings.Of(h.Name).Environment.OrZero().ImageBar
		if bar.Policy != "" || (len(bar.Records) > 0 && slices.Contains(h.Facts.Images, h.Want.Image)) {
			err := fmt.Errorf("%s: the member must restart, but would not start again: %s", h.Name, bar.Cause())
			return engine.Local(hint.Add(err, bar.Repair(h.Name).Remedy))
		}
	}
	// A member that only a certificate keeps from answering is asked again when it has the new files.
	restart := diagnosis.Operation{Action: diagnosis.Reconfigure, Names: engine.Names(s.Only(func(h *engine.Host) bool {
		return h.Role == engine.Stays && planning.Restarts(h.Planned) && !s.observer.Readings.Of(h.Name).Untrusted
	}))}
	prune := diagnosis.Operation{Action: diagnosis.Prune}
	for _, c := range moves {
		if c.Action == plan.Remove {
			prune.Names = append(prune.Names, c.Name)
		}
	}
	seen := s.observer.Readings.Evidence
	if err := cmp.Or(diagnosis.Allow(prune, seen), diagnosis.Allow(restart, seen)); err != nil {
		return engine.Local(err)
	}
	return nil
}

// planMoves returns the changes of the members.
func (s *Planner) planMoves() ([]plan.Change, error) {
	var changes []plan.Change
	moves, err := s.observer.Roster.Members.Moves(s.members.Wanted())
	if err != nil {
		return nil, err
	}
	if len(s.observer.Roster.Members) == 0 { // no member could be asked: who joins is added in any case
		if _, begun := s.surveyor.founding(); begun {
			changes = append(changes, plan.Change{
				Action: plan.Note, Kind: plan.Member, Name: s.Cluster.Name,
				Details: []string{"no member answers, so the member list is unknown; " +
					"muster asks again before it changes a member that this plan does not list"},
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
func (s *Planner) markShared(p *plan.Plan) {
	if len(s.Cluster.Siblings()) == 0 {
		return
	}
	for i := range p.Changes {
		c := &p.Changes[i]
		own := path.Base(c.Name) == "server.crt" || path.Base(c.Name) == "peer.crt"
		c.Shared = c.Shared || c.Kind == plan.Certificate && !own
	}
}

// postponeRestart drops the changes of a member that the quorum needs while another host is left out.
func (s *Planner) postponeRestart(h *engine.Host) {
	if len(s.Absent) == 0 || h.Role != engine.Rolls && !s.desired.moves(h) {
		return
	}
	// A member that this run starts is back before the first restart.
	members := slices.Clone(s.observer.Roster.Members)
	for i, l := range members {
		isStopped := func(other *engine.Host) bool { return s.observer.Roster.ID(other) == l.ID && !other.Facts.MemberRuns() }
		members[i].Alive = l.Alive || len(s.Only(isStopped)) > 0
	}
	if err := members.MayStop(s.observer.Roster.ID(h), "the restart for its changes"); err != nil {
		s.omissions.postpone(h.Name, err)
		h.Role = engine.Stays
		h.Planned = slices.DeleteFunc(h.Planned, func(c plan.Change) bool { return !kube.IsDelivery(c) || c.Name == desired.KubernetesCA })
		h.MarkRestartDue(false)
	}
}

// planOmissions returns a note for each host and each member that the plan leaves as it is.
func (s *Planner) planOmissions() (notes []plan.Change) {
	for _, l := range s.observer.Roster.Members {
		listed := slices.ContainsFunc(s.Cluster.Hosts, func(h inventory.Host) bool { return h.Name == l.Name })
		if s.members.KeepOthers && !listed && l.Name != "" {
			s.omissions.postpone(l.Name, errors.New("the inventory lacks this member, and no member is removed while a host is left out"))
		}
	}
	note := func(name, text string) {
		notes = append(notes, plan.Change{Action: plan.Note, Kind: plan.Member, Name: name, Details: []string{text}})
	}
	for _, e := range s.omissions.leftOut { // without the error, which would give each plan another fingerprint
		note(e.Host, "left out; a later apply makes its changes")
	}
	for _, e := range s.omissions.postponed {
		note(e.Host, "postponed: "+e.Err.Error())
	}
	for _, f := range s.observer.Findings.Having(diagnosis.Overrides) {
		settings := s.observer.Readings.Of(f.Where).Settings.OrZero()
		restarts := len(s.Only(func(h *engine.Host) bool { return h.Name == f.Where && planning.Restarts(h.Planned) })) > 0
		copied := f.Code == diagnosis.SecondManifest
		switch defeats := settings.Defeats || copied && (s.observer.Readings.Of(f.Where).Environment.OrZero().OtherPod || restarts); {
		case !defeats && !copied:
		case !defeats || len(s.Replaces) > 0:
			s.Report(engine.Warning, "plan", f.Where, f.What+"; "+f.Remedy)
		default:
			s.omissions.postpone(f.Where, hint.Add(errors.New(f.What), f.Remedy))
		}
	}
	return notes
}

// judgeRestarts foresees the clients that the planned restarts lock out, and the first restart that would pause Kubernetes.
func (s *Planner) judgeRestarts(ctx context.Context) {
	restarted := s.Only(func(h *engine.Host) bool { return h.Role == engine.Rolls || s.desired.moves(h) })
	if len(restarted) > 0 {
		s.risks.foresee(diagnosis.Allow(diagnosis.Operation{Action: diagnosis.Disconnect}, s.observer.observation()))
	}
	for _, h := range restarted {
		if h.Serving.ClientURL != h.Want.Member.ClientURL {
			continue
		}
		if refusal := s.kubernetes.ControlPlane().WarnOfPause(ctx, s.kubernetes.restartOf(ctx, h)); refusal != nil {
			s.risks.foresee(refusal)
			return
		}
	}
}

// BeginAgain forgets the roles and the plan, before all members are created again.
func (s *Planner) BeginAgain() error {
	for _, h := range s.Hosts {
		h.Role, h.Planned = engine.Stays, nil
	}
	s.approval.Plan, s.certificates.interims, s.omissions.postponed = nil, nil, nil
	return s.desired.SetBootstraps(nil)
}
