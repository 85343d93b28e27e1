package converge

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"muster/pki"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/membership"
	"muster/provision/internal/step/preflight"
	"muster/provision/inventory"
)

// Checks are the preflight checks of the hosts.
type Checks struct {
	*engine.Run
	pki       *pki.Store
	programs  install.Programs
	members   *membership.Cluster
	desired   *Desired
	observer  *Observer
	servers   *Servers
	migration *Migration
}

// Preflight refuses to begin when the operation cannot succeed, and prepares the programs.
func (s *Checks) Preflight(ctx context.Context) error {
	if err := preflight.Outdated(s.Run, s.pki); err != nil {
		return err
	}
	preflight.WarnOfAbandonedCAs(s.Run, s.pki)
	found, err := s.Examine(s.Hosts)
	if err != nil {
		return err
	}
	if f, blocked := s.observer.Findings.Blocking(); blocked && s.observer.Readings.Of(f.Where).Facts.OrZero().Mismatch == nil {
		found.AddFinding(f)
	}
	if err := s.Refuse(found); err != nil {
		return s.withTriedAddresses(ctx, found)
	}
	if missing := s.Cluster.Backup.MissingKeys(); missing != nil {
		s.Report(engine.Warning, "preflight", "",
			"the hosts keep their keys of the continuous backup, because this workstation has none: "+missing.Text)
	}
	if _, err := s.observer.Roster.Members.Moves(s.members.Wanted()); err != nil {
		return err
	}
	if err := s.servers.FindPrograms(ctx); err != nil {
		return err
	}
	if err := s.migration.checkUpgrades(ctx); err != nil {
		return err
	}
	if err := s.servers.CheckOutcome(ctx, NewData{}); err != nil {
		return err
	}
	if err := unlessHookOpens(s.Run, s.checkBackupDir(ctx)); err != nil {
		return err
	}
	return unlessHookOpens(s.Run, s.paths().Check(ctx))
}

// withTriedAddresses looks for addresses that work, if those of new members are the only problems.
func (s *Checks) withTriedAddresses(ctx context.Context, found *preflight.Error) error {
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

func (s *Checks) paths() preflight.Paths {
	// A member that is cut off must not keep another one from joining the rest.
	members := s.Only(func(h *engine.Host) bool { return hasNewAddress(h) || s.observer.Roster.Views[h.Name].Leader != 0 })
	return preflight.Paths{Run: s.Run, Programs: s.programs, Members: members, APIServers: s.APIServers, IsNew: hasNewAddress}
}

// unlessHookOpens turns closed ports and directories into warnings if a hook that has not run yet may open them.
func unlessHookOpens(r *engine.Run, err error) error {
	pending := func(h inventory.Hook) bool {
		return h.On == "before-host" || h.On == "before-apply" && diagnosis.Verb(r.Operation) == diagnosis.Plan
	}
	var closed *preflight.Error
	if !errors.As(err, &closed) || !slices.ContainsFunc(r.Cluster.Hooks, pending) {
		return err
	}
	for _, p := range closed.Problems {
		r.Report(engine.Warning, "preflight", p.Host, p.Text+"; unless a hook does so, "+p.Hint)
	}
	return nil
}

// Refuse returns what was found as an error, after the warnings of all hosts.
func (s *Checks) Refuse(found *preflight.Error) error {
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
func (s *Checks) Examine(hosts []*engine.Host) (*preflight.Error, error) {
	found, err := s.examiner().Examine(hosts,
		preflight.Privilege, preflight.Machine, preflight.Name, preflight.Pod, preflight.Space, preflight.Clock, s.checkQuota,
		preflight.AsRoot(preflight.Ports(nil), preflight.OwnData, s.checkPlacement, s.checkMove,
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
func (s *Checks) ExamineSetup(hosts []*engine.Host) (*preflight.Error, error) {
	checks := []preflight.Check{preflight.Space, preflight.AsRoot(preflight.Record)}
	if !s.observer.Findings.ShowFitness() {
		checks = slices.Concat(fitness(), checks, []preflight.Check{preflight.Clock, preflight.AsRoot(preflight.UnclaimedData)})
	}
	isProblem := func(f diagnosis.Finding) bool { return !f.Warning && f.Code != diagnosis.NotInstalled }
	if !slices.ContainsFunc(s.observer.Findings, isProblem) { // otherwise the findings say more about the data and the members
		checks = append(checks, s.checkQuota,
			preflight.AsRoot(s.checkPlacement, s.checkMove, preflight.Interrupted, preflight.StoreKeys))
	}
	found, err := s.examiner().Examine(hosts, checks...)
	if err != nil {
		return nil, err
	}
	return found, s.ExamineAPIServers(found)
}

// ExamineAPIServers adds the problems of the machines with a kube-apiserver.
func (s *Checks) ExamineAPIServers(found *preflight.Error) error {
	more, err := apiserver.Examine(s.Run, s.pki)
	if err != nil {
		return err
	}
	found.Problems = append(found.Problems, more.Problems...)
	return nil
}

func (s *Checks) examiner() preflight.Examiner { return preflight.Examiner{Run: s.Run, Store: s.pki} }

// checkPlacement describes the data of a host to the diagnosis, which decides whether its member may start.
func (s *Checks) checkPlacement(e *preflight.Exam) error {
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
	if len(s.observer.Roster.Members) > 0 {
		p.Answering = fmt.Sprintf("%x", s.observer.Roster.ClusterID)
	}
	if l, listed := s.observer.Roster.Members.Find(e.Want.Member); listed {
		p.ListedID, p.Started = fmt.Sprintf("%x", l.ID), s.observer.hadData(e.Host, l)
	}
	if refusal, refused := p.Refusal(s.observer.Findings); refused {
		e.Found(refusal)
	}
	return nil
}

// CheckHosts refuses to rebuild a cluster on hosts that belong to another one, or with an inventory
// that is older than the cluster.
func (s *Checks) CheckHosts(r *collector.Result) error {
	found, err := preflight.Examiner{Run: s.Run, Store: s.pki}.Examine(s.Hosts,
		preflight.AsRoot(preflight.Mounted, preflight.OwnData, preflight.Record, preflight.Resumable, preflight.StoreKeys))
	if err != nil {
		return err
	}
	if f, blocks := r.Findings.With(diagnosis.MembersDiffer).Blocking(); blocks {
		found.AddFinding(f)
	}
	return found.OrNil()
}
