package converge

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/preflight"
	"muster/provision/inventory"
)

// Preflight refuses to begin when the operation cannot succeed, and prepares the programs.
func (s *State) Preflight(ctx context.Context) error {
	if err := preflight.Outdated(s.Run, s.PKI); err != nil {
		return err
	}
	preflight.WarnOfAbandonedCAs(s.Run, s.PKI)
	found, err := s.Examine(s.Hosts)
	if err != nil {
		return err
	}
	if f, blocked := s.Findings.Blocking(); blocked && s.Readings.Of(f.Where).Facts.OrZero().Mismatch == nil {
		found.AddFinding(f)
	}
	if err := s.Refuse(found); err != nil {
		return s.surveyor().withTriedAddresses(ctx, found)
	}
	if missing := s.Cluster.Backup.MissingKeys(); missing != nil {
		s.Report(engine.Warning, "preflight", "", "the hosts keep their keys of the continuous backup, because this workstation has none: "+missing.Text)
	}
	if _, err := s.Roster.Members.Moves(s.Members.Wanted()); err != nil {
		return err
	}
	if err := s.FindPrograms(ctx); err != nil {
		return err
	}
	if err := s.surveyor().checkUpgrades(ctx); err != nil {
		return err
	}
	if err := s.CheckOutcome(ctx, NewData{}); err != nil {
		return err
	}
	if err := s.surveyor().unlessHookOpens(s.surveyor().checkBackupDir(ctx)); err != nil {
		return err
	}
	return s.surveyor().unlessHookOpens(s.surveyor().paths().Check(ctx))
}

// withTriedAddresses looks for addresses that work, if those of new members are the only problems.
func (s surveyor) withTriedAddresses(ctx context.Context, found *preflight.Error) error {
	paths := s.paths()
	unusable, err := s.examiner().Examine(s.Only(hasNewAddress), preflight.Name)
	if err != nil {
		return err
	}
	if len(unusable.Problems) != len(found.Problems) {
		return found
	}
	paths.Unusable = *unusable
	return paths.Check(ctx)
}

// hasNewAddress reports a member that has never run at the address of the inventory.
func hasNewAddress(h *engine.Host) bool {
	return !hasBegun(h) || h.Serving.PeerURL != h.Want.Member.PeerURL || h.Serving.ClientURL != h.Want.Member.ClientURL
}

func (s surveyor) paths() preflight.Paths {
	// A member that is cut off must not keep another one from joining the rest.
	members := s.Only(func(h *engine.Host) bool { return hasNewAddress(h) || s.Roster.Views[h.Name].Leader != 0 })
	return preflight.Paths{Run: s.Run, Programs: s.Programs, Members: members, APIServers: s.APIServers, IsNew: hasNewAddress}
}

// unlessHookOpens turns closed ports and directories into warnings if a hook that has not run yet may open them.
func (s surveyor) unlessHookOpens(err error) error {
	pending := func(h inventory.Hook) bool {
		return h.On == "before-host" || h.On == "before-apply" && diagnosis.Verb(s.Operation) == diagnosis.Plan
	}
	var closed *preflight.Error
	if !errors.As(err, &closed) || !slices.ContainsFunc(s.Cluster.Hooks, pending) {
		return err
	}
	for _, p := range closed.Problems {
		s.Report(engine.Warning, "preflight", p.Host, p.Text+"; unless a hook does so, "+p.Hint)
	}
	return nil
}

// Refuse returns what was found as an error, after the warnings of all hosts.
func (s *State) Refuse(found *preflight.Error) error {
	for _, h := range s.Hosts {
		preflight.Warnings(h)
		for _, f := range collector.InMemory(s.Cluster, h.Want, h.Facts) {
			if h.Facts.Data == actual.DataFilled { // preflight.Machine refuses a new member
				h.Warn(f.What + "; " + f.Remedy)
			}
		}
	}
	return found.OrNil()
}

// Examine returns every reason not to begin, for hosts whose facts are known.
func (s *State) Examine(hosts []*engine.Host) (*preflight.Error, error) {
	found, err := s.surveyor().examiner().Examine(hosts,
		preflight.Privilege, preflight.Machine, preflight.Name, preflight.Pod, preflight.Space, preflight.Clock, s.surveyor().checkQuota,
		preflight.AsRoot(preflight.Ports(nil), preflight.OwnData, s.surveyor().checkPlacement, s.surveyor().checkMove,
			preflight.Record, preflight.Interrupted, preflight.StoreKeys),
	)
	if err != nil {
		return nil, err
	}
	return found, s.ExamineAPIServers(found)
}

// fitness are the checks of Examine whose problems status shows, too. The diagnosis has the rules on clocks, space and data.
func fitness() []preflight.Check {
	return []preflight.Check{
		preflight.Privilege, preflight.Machine, preflight.Name, preflight.AsRoot(preflight.Pod, preflight.Ports(nil), preflight.DataLink),
	}
}

// ExamineSetup is Examine without the checks that Findings have made already.
func (s *State) ExamineSetup(hosts []*engine.Host) (*preflight.Error, error) {
	checks := []preflight.Check{preflight.Space, preflight.AsRoot(preflight.Record)}
	if !s.Findings.ShowFitness() {
		checks = slices.Concat(fitness(), checks, []preflight.Check{preflight.Clock, preflight.AsRoot(preflight.UnclaimedData)})
	}
	isProblem := func(f diagnosis.Finding) bool { return !f.Warning && f.Code != diagnosis.NotInstalled }
	if !slices.ContainsFunc(s.Findings, isProblem) { // otherwise the findings say more about the data and the members
		checks = append(checks, s.surveyor().checkQuota,
			preflight.AsRoot(s.surveyor().checkPlacement, s.surveyor().checkMove, preflight.Interrupted, preflight.StoreKeys))
	}
	found, err := s.surveyor().examiner().Examine(hosts, checks...)
	if err != nil {
		return nil, err
	}
	return found, s.ExamineAPIServers(found)
}

// ExamineAPIServers adds the problems of the machines with a kube-apiserver.
func (s *State) ExamineAPIServers(found *preflight.Error) error {
	more, err := apiserver.Examine(s.Run, s.PKI)
	if err != nil {
		return err
	}
	found.Problems = append(found.Problems, more.Problems...)
	return nil
}

func (s surveyor) examiner() preflight.Examiner { return preflight.Examiner{Run: s.Run, Store: s.PKI} }

// checkPlacement describes the data of a host to the diagnosis, which decides whether its member may start.
func (s surveyor) checkPlacement(e *preflight.Exam) error {
	f := e.Facts
	p := diagnosis.Placement{
		Host: e.Name, DataDir: e.Want.Member.DataDir, Unit: e.Unit().Title(),
		Removed: f.Removed, Runs: f.MemberRuns(), ClusterID: f.Record.ClusterID, MemberID: f.Record.MemberID,
	}
	if f.Data == actual.DataAbsent || f.Data == actual.DataEmpty {
		p.NoData = string(f.Data)
	}
	switch {
	case f.Data == actual.DataLink || f.Data == actual.DataFilled && f.Record == (actual.Record{}):
		return nil // preflight.OwnData refuses it
	case f.DataUnmounted && (p.NoData != "" || e.Role == engine.Replaced):
		return preflight.Mounted(e)
	case e.Role == engine.Replaced || f.Data == "":
		return nil
	}
	if len(s.Roster.Members) > 0 {
		p.Answering = fmt.Sprintf("%x", s.Roster.ClusterID)
	}
	if l, listed := s.Roster.Members.Find(e.Want.Member); listed {
		p.ListedID, p.Started = fmt.Sprintf("%x", l.ID), s.hadData(e.Host, l)
	}
	if refusal, refused := p.Refusal(s.Findings); refused {
		e.Found(refusal)
	}
	return nil
}

// ExaminePrograms loads the programs of the hosts, and returns what keeps them from running there.
func (s *State) ExaminePrograms(ctx context.Context, hosts []*engine.Host) (*preflight.Error, error) {
	found := &preflight.Error{}
	for _, h := range hosts {
		for _, b := range h.Want.Binaries {
			content, err := s.Programs.For(ctx, h, b)
			if err != nil {
				return nil, engine.Local(err)
			}
			preflight.Program(found, h, b, content)
		}
	}
	return found, nil
}

// FindPrograms loads every program that a host may need, and refuses hosts that cannot run them with their flags.
func (s *State) FindPrograms(ctx context.Context) error {
	found, err := s.ExaminePrograms(ctx, s.Hosts)
	if err != nil {
		return err
	}
	if err := found.OrNil(); err != nil {
		return err
	}
	if err := s.surveyor().checkTokenSupport(ctx); err != nil {
		return err
	}
	s.images = map[string]string{}
	for _, h := range s.Hosts {
		if !h.Unit().IsPod() {
			continue
		}
		name, _, err := s.Programs.Image(ctx, h.Server.Binary, h.Facts.Architecture())
		if err != nil {
			return engine.Local(err)
		}
		s.images[h.Name] = name
	}
	if err := s.surveyor().tryServers(ctx); err != nil {
		return err
	}
	if err := s.surveyor().checkTLSFlags(); err != nil {
		return err
	}
	if err := s.surveyor().unlessHookOpens(s.surveyor().checkRevocationLists(ctx)); err != nil || len(s.images) == 0 {
		return err
	}
	return s.UpdateWant()
}
