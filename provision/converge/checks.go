package converge

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"muster/provision/apiserver"
	"muster/provision/engine"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/firewall"
	"muster/provision/inventory"
	"muster/provision/observed"
	"muster/provision/preflight"
)

// Preflight refuses to begin when the operation cannot succeed, and prepares the programs.
func (s *State) Preflight(ctx context.Context) error {
	if err := preflight.Outdated(s.Run, s.PKI); err != nil {
		return err
	}
	found, err := s.Examine(s.Hosts)
	if err != nil {
		return err
	}
	if f, blocked := s.Findings.Blocking(); blocked && s.Seen.Of(f.Where).Facts.Value.Mismatch == nil {
		found.Add(f.Where, f.What, f.Remedy)
	}
	if err := s.Refuse(found); err != nil {
		return err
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
	if err := s.checkUpgrades(ctx); err != nil {
		return err
	}
	isNew := func(h *engine.Host) bool {
		return !hasBegun(h) || h.Serving.PeerURL != h.Want.Member.PeerURL || h.Serving.ClientURL != h.Want.Member.ClientURL
	}
	// A member that is cut off must not keep another one from joining the rest.
	members := s.Only(func(h *engine.Host) bool { return isNew(h) || s.Roster.Views[h.Name].Leader != 0 })
	return s.unlessHookOpens(firewall.Check(ctx, members, s.APIServers, isNew))
}

// unlessHookOpens turns closed ports into warnings if a hook that has not run yet may open them.
func (s *State) unlessHookOpens(err error) error {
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
	}
	return found.OrNil()
}

// Examine returns every reason not to begin, for hosts whose facts are known.
func (s *State) Examine(hosts []*engine.Host) (*preflight.Error, error) {
	found, err := s.examiner().Examine(hosts,
		preflight.Privilege, preflight.Machine, preflight.Name, preflight.Pod, preflight.Space, preflight.Clock, s.checkQuota,
		preflight.AsRoot(preflight.Ports, s.checkData, s.checkMove, preflight.Record, preflight.Interrupted, preflight.StoreKeys),
	)
	if err != nil {
		return nil, err
	}
	return found, s.ExamineAPIServers(found)
}

// ExamineSetup is Examine without what Findings have already.
func (s *State) ExamineSetup(hosts []*engine.Host) (*preflight.Error, error) {
	_, unhealthy := s.Findings.First()
	if !unhealthy && len(s.Findings.With(diagnosis.ClockDiffers)) == 0 {
		return s.Examine(hosts)
	}
	found, err := s.examiner().Examine(hosts,
		preflight.Privilege, preflight.Machine, preflight.Name, preflight.Pod, preflight.Space,
		preflight.AsRoot(preflight.Ports, preflight.OwnData, preflight.Record),
	)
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

func (s *State) examiner() preflight.Examiner { return preflight.Examiner{Run: s.Run, Store: s.PKI} }

// checkData refuses what would create a second cluster beside the existing one, or give data to a
// cluster that it does not belong to.
func (s *State) checkData(e *preflight.Exam) error {
	f, dir, members := e.Facts, e.Want.Member.DataDir, s.Roster.Members
	l, listed := members.Find(e.Want.Member)
	cluster := fmt.Sprintf("%x", s.Roster.ClusterID)
	noData := f.Data == observed.DataAbsent || f.Data == observed.DataEmpty
	// Where no member can be replaced, the diagnosis has the fix.
	problem := func(text, fix string) {
		if rebuild, found := s.Findings.Having(diagnosis.LostQuorum | diagnosis.LostWrites).First(); found {
			fix = rebuild.Remedy
		}
		e.Problem(text, fix)
	}
	damage, damaged := s.Findings.Lost(e.Name)
	switch {
	case f.Data == observed.DataLink || f.Data == observed.DataFilled && f.Record == (observed.Record{}):
		return preflight.OwnData(e)
	case f.DataUnmounted && (noData || e.Role == engine.Replaced):
		return preflight.Mounted(e)
	case e.Role == engine.Replaced:
	case f.Removed && len(members) == 0: // to start it would fail
		problem(fmt.Sprintf("%s holds the data of member %s, which was removed from the cluster, and no other member answers", dir, f.Record.MemberID),
			fmt.Sprintf("remove this host from the inventory and run muster apply to start the cluster, then enter it again and run muster replace %s", e.Name))
	case noData && f.Record.ClusterID != "":
		problem(fmt.Sprintf("%s is %s, but this host was member %s of cluster %s: its data is lost, and starting it without data would create a second cluster", dir, f.Data, f.Record.MemberID, f.Record.ClusterID),
			fmt.Sprintf("restore the directory, or run muster replace %s to create the member again with the data of the others", e.Name))
	case noData && !f.MemberRuns() && listed && len(l.ClientURLs) > 0:
		problem(fmt.Sprintf("the cluster has a member %s (%x), but this host has no data", e.Name, l.ID), fmt.Sprintf("run muster replace %s if this host is to replace that member", e.Name))
	case damaged && !noData && (listed || len(members) == 0): // to start it would fail
		problem(damage.What, damage.Remedy)
	case f.Data != observed.DataFilled || len(members) == 0 || listed:
	case f.Record.ClusterID != "" && f.Record.ClusterID != cluster:
		problem(fmt.Sprintf("this host is in cluster %s, but the members that answer are in cluster %s, and two clusters cannot be merged", f.Record.ClusterID, cluster),
			"run muster status")
	case f.Record.MemberID != "":
		problem(fmt.Sprintf("%s holds the data of member %s, which was removed from the cluster", dir, f.Record.MemberID), fmt.Sprintf("run muster replace %s to use the host for a new member and move that data aside", e.Name))
	default:
		problem(dir+" holds the data of a member that is not in the member list of the running cluster", fmt.Sprintf("if the data is not needed, stop %s on this host and move the directory away", e.Unit().Title()))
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

// FindPrograms loads every program that a host may need, and refuses hosts that cannot run them.
func (s *State) FindPrograms(ctx context.Context) error {
	found, err := s.ExaminePrograms(ctx, s.Hosts)
	if err != nil {
		return err
	}
	if err := found.OrNil(); err != nil {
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
	if len(s.images) == 0 {
		return nil
	}
	return s.UpdateWant()
}
