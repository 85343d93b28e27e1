package provision

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/kvserver/report"
	"muster/provision/hint"
	"muster/provision/internal/catalog"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/etcd/etcdbinary"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/planning"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/preflight"
	"muster/provision/internal/workstation"
	"muster/provision/inventory"
	"muster/provision/plan"
	"muster/provision/remote"
	"muster/provision/snapshot"
)

// planSteps determine what is to be done on hosts whose state is known. They change nothing.
func planSteps(o applyOptions, s *converge.State) engine.Step {
	var seen *collector.Result
	var installed map[string]string
	return engine.Group(
		engine.Once("survey", func(ctx context.Context) error {
			s.Members.Former = nil
			seen = shared.FindCauses(ctx, s)
			moves := len(s.Replaces) == 0 && seen.Original.Present() && seen.Original.OrZero().Moves
			if o.NewCluster && (moves || wasVerified(s, seen)) {
				return engine.Local(hint.Add(fmt.Errorf("%w: cluster %s exists", ErrNotNew, s.Cluster.Name),
					"omit the flag, which would later let an empty cluster take the place of this one"))
			}
			if moves {
				return surveyMove(ctx, s, seen)
			}
			if err := shared.RefuseOtherCluster(s); err != nil {
				return withFindingFix(s, err)
			}
			return withFindingFix(s, s.Surveyor.SurveyFit(ctx))
		}),
		engine.Once("preflight", func(ctx context.Context) (err error) {
			if err := s.Checks.Preflight(ctx); err != nil {
				return withFindingFix(s, err)
			}
			if installed, err = shared.CheckReleases(ctx, s, o.Guards); err != nil {
				return err
			}
			return checkBackupOwner(ctx, s, seen)
		}),
		engine.Once("history", func(context.Context) error { return refuseExisted(o, s, seen) }),
		engine.Once("plan", func(ctx context.Context) error {
			err := s.Planner.MakePlan(ctx)
			if errors.As(err, new(*preflight.Error)) { // only the unfit hosts need changes
				return engine.Errors{{Step: "preflight", Err: withFindingFix(s, err)}}
			}
			if err == nil {
				err = shared.ForeseeRetention(ctx, s, o.Guards)
				s.Approval.Plan.Overview, s.Approval.Plan.Risks = overview(ctx, s, installed), s.Risks.OfPlan()
			}
			return err
		}),
	)
}

// Plan says what Apply would do. It only reads: nothing is locked, and no file or certificate is
// made. Only the data of a cluster that must be rebuilt is read from a temporary copy.
// A temporary copy of musterctl opens the ports of new members for a moment, to try
// them. The error of a plan that began is a *Failure. If hosts were left out, the plan for the
// others comes with it.
func Plan(ctx context.Context, cluster *inventory.Cluster, o Options) (*plan.Plan, error) {
	o = o.withDefaults()
	s, err := begin("plan", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(s, o)
	return planOnly(ctx, s, o.forApply(cluster))
}

// planOnly takes the steps of muster plan. If hosts were left out, the plan for the others comes with the error.
func planOnly(ctx context.Context, s *converge.State, o applyOptions) (*plan.Plan, error) {
	var toClear []*engine.Host
	err := s.Do(ctx,
		shared.ConnectStep(s),
		shared.ReadSteps(s, "look", converge.ReadFacts),
		engine.Call(func(ctx context.Context) { toClear = unformed(ctx, s) }),
		engine.When(func() bool { return len(toClear) == 0 },
			planSteps(o, s),
			// An old checkout must not pass for an ordinary change.
			engine.When(func() bool { return s.Migration.ServerChange != nil }, engine.Once("permit", s.Migration.PermitServerChange)),
		),
	)
	if err != nil {
		return nil, shared.WithJournals(ctx, s.Run, err)
	}
	if len(toClear) > 0 {
		return planClearing(s, toClear), nil
	}
	if f, sick := s.Observer.Findings.Having(diagnosis.Unexplained).First(); sick {
		s.Report(engine.Warning, "plan", "", f.Where+": "+f.What+"; "+f.Remedy)
	}
	return s.Approval.Plan, shared.Incomplete(ctx, s)
}

// overview describes the plan of an operation whose hosts have been compared. installed has the release of
// the musterd that each host will lose.
func overview(ctx context.Context, s *converge.State, installed map[string]string) (o plan.Overview) {
	var servers, leader []string
	names := map[*remote.Payload]string{}
	for _, h := range s.Hosts {
		view := s.Observer.Roster.Views[h.Name]
		switch restarts := planning.Restarts(h.Planned); {
		case !shared.WasInstalled(h):
			o.NewHosts = append(o.NewHosts, h.Name)
		case restarts && view.Leader != 0 && view.Leader == view.MemberID:
			leader = []string{h.Name + " (leader)"}
		case restarts:
			o.Restarts = append(o.Restarts, h.Name)
		}
		path := install.ProgramPath(h, install.ServerProgram)
		if !slices.ContainsFunc(h.Planned, func(c plan.Change) bool { return c.Task == plan.UploadProgram && c.Name == path }) {
			continue
		}
		program, err := s.Programs.Find(ctx, install.ServerProgram, h.Server.Binary, h.Facts.Architecture())
		if err != nil { // the upload reports it
			continue
		}
		if names[program] == "" {
			names[program] = serverName(program.Content())
		}
		server, from := names[program], installed[h.Name]
		if strings.HasPrefix(server, "etcd ") {
			from = view.Version
		}
		if from != "" {
			server = strings.Replace(server, " ", " "+from+" -> ", 1)
		}
		servers = append(servers, server)
	}
	slices.Sort(servers)
	o.Server, o.Restarts = strings.Join(slices.Compact(servers), ", "), append(o.Restarts, leader...)
	if change := s.Migration.ServerChange; change != nil {
		o.Server, o.Restarts = change.From+" -> "+change.To, []string{"all members at once"}
	}
	o.Harmful = s.Risks.Harmful()
	return o
}

func serverName(program []byte) string {
	if release := report.ReleaseOfProgram(program); release != "" {
		return "musterd " + release
	}
	if version := etcdbinary.VersionOf(program); version != nil {
		return "etcd " + version.String()
	}
	return "server.binary"
}

// surveyMove surveys a cluster whose inventory has only new hosts. They join it, and then its members leave.
func surveyMove(ctx context.Context, s *converge.State, seen *collector.Result) error {
	s.Members.Former, s.Observer.Findings = seen.Original.OrZero().Endpoints, nil // the findings are about the missing members
	if err := s.Surveyor.Survey(ctx); err != nil {
		return err
	}
	if len(s.Observer.Roster.Members) == 0 || hexID(s.Observer.Roster.ClusterID) != seen.Original.OrZero().ClusterID {
		return engine.Local(hint.Add(fmt.Errorf("the members at %s do not answer %s", strings.Join(s.Members.Former, ", "), s.Hosts[0].Name),
			"open their client port and their peer port for the new hosts, and run the same command again"))
	}
	for _, l := range s.Observer.Roster.Members {
		if err := checkMoving(s, seen, l); err != nil {
			return engine.Local(err)
		}
	}
	s.Report(engine.Note, "survey", "",
		fmt.Sprintf("cluster %s runs at %s, and moves to the hosts of the inventory", s.Cluster.Name, strings.Join(s.Members.Former, ", ")))
	return nil
}

func checkMoving(s *converge.State, seen *collector.Result, l planning.Listed) error {
	switch {
	case slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool { return slices.Contains(l.PeerURLs, h.Want.Member.PeerURL) }):
		return nil // an earlier run has added it
	case slices.Contains(engine.Names(s.Hosts), l.Name):
		return hint.Add(errors.New("the new host "+l.Name+" has the name of a running member on another machine"),
			"give each new host a name of its own, as in {name: NAME, address: ADDRESS}")
	case len(l.ClientURLs) > 0 && !seen.OwnLedger().Has(l.ClientURLs[0]):
		return hint.Add(errors.New("the cluster has the member "+l.Name+
			", which this checkout does not know, so the inventory may be outdated"),
			"get the current inventory (git pull), run muster apply with it, and then enter the new hosts")
	}
	return nil
}

// ErrExisted is wrapped when Apply would create an empty cluster in the place of one that existed.
var ErrExisted = errors.New("apply would create an empty cluster")

// ErrNotNew is wrapped if Options.NewCluster is set for a cluster that exists.
var ErrNotNew = errors.New("--new-cluster is only for the first apply")

// wasVerified reports whether a first apply has come to its end. Until then it may be repeated with the same flags.
func wasVerified(s *converge.State, seen *collector.Result) bool {
	return slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool {
		id := h.Facts.Record.ClusterID
		return id != "" && (id == seen.OwnLedger().ClusterID || !slices.ContainsFunc(s.Hosts, lacksIDs))
	})
}

func lacksIDs(h *engine.Host) bool { return h.Facts.Record.ClusterID == "" }

// refuseExisted refuses to create a cluster of which the workstation or the backup place shows
// that it existed: its clients would take the empty one for it.
func refuseExisted(o applyOptions, s *converge.State, seen *collector.Result) error {
	if o.NewCluster || !shared.NeverInstalled(s) {
		return nil
	}
	f, existed := seen.Findings.Having(diagnosis.Existed).First()
	if !existed {
		warnOfReset(s, seen.Catalog().Restorable())
		if err := diagnosis.Allow(diagnosis.Operation{Action: diagnosis.Create}, seen.Evidence); err != nil {
			return engine.Local(err)
		}
		return refuseCertified(s, seen)
	}
	known := seen.OwnLedger()
	sign := fmt.Sprintf("this workstation saw cluster %s (%s) at revision %d on %s", s.Cluster.Name, known.ClusterID,
		known.Reached, known.Seen.Local().Format(time.DateTime))
	if known.Reached == 0 { // a fresh clone
		sign = fmt.Sprintf("%s lists the members of cluster %s (%s)", workstation.MemberListPath(s.Cluster), s.Cluster.Name, known.ClusterID)
	}
	if spans := seen.Spans(); len(spans) > 0 {
		last := spans[len(spans)-1]
		sign = fmt.Sprintf("%s has a continuous backup that was last written on %s", s.Cluster.Backup.To, last.To.Local().Format(time.DateTime))
		if last.Remains {
			sign += " and has lost its snapshots"
		}
	}
	if seen.Original.Present() {
		sign += ", and the cluster still runs at " + strings.Join(seen.Original.OrZero().Endpoints, ", ")
	}
	return engine.Local(hint.Add(fmt.Errorf("%w: no host has data, but %s", ErrExisted, sign),
		f.Remedy+"; muster apply --new-cluster starts without the data"))
}

// refuseCertified is for a fresh clone of a directory that a release before 0.12.0 has written, which has no member list.
func refuseCertified(s *converge.State, seen *collector.Result) error {
	members := workstation.UnlistedCertificates(s.Cluster)
	// A first apply that was interrupted has left records on the hosts.
	resumes := slices.ContainsFunc(s.Hosts, shared.WasInstalled)
	if len(members) == 0 || resumes || !seen.OwnLedger().Deleted.IsZero() || s.Copy.Is {
		return nil
	}
	cause := fmt.Errorf("%w: no host has data, but %s has the certificates of %s", ErrExisted, s.Cluster.PKI.Dir, strings.Join(members, ", "))
	return engine.Local(hint.Add(cause, "if the cluster runs on other hosts, run muster apply once with the inventory of those, "+
		"and commit the certificate directory; if it is lost, run muster restore; muster apply --new-cluster starts without the data"))
}

// warnOfReset names the way back to the data that a reset has deleted, if the backup location shows such data.
func warnOfReset(s *converge.State, all catalog.Catalog) {
	windows := all.Windows()
	if len(windows) == 0 {
		return
	}
	last := windows[len(windows)-1]
	command := "restore --history " + last.Name()
	if saved, found := all.Final(last).Newest(); found { // that of the reset also has the writes of the last seconds
		command = snapshot.RestoreCommand(saved.Name)
	}
	cause := "the new cluster is empty; the continuous backup in " + s.Cluster.Backup.To + " has data from before the reset"
	s.Report(engine.Warning, "history", "", cause+"; to bring that back instead, run muster "+command)
}

// beginCluster ends the ledger's entry before a new cluster is created, and chooses its token.
func beginCluster(s *converge.State) func(context.Context) error {
	return func(context.Context) error {
		if !shared.NeverInstalled(s) {
			return nil
		}
		s.Ledger.ForgetCluster()
		return s.Surveyor.ChooseToken()
	}
}

// unformed returns the hosts with the data of a first apply whose members have never had a leader, if the inventory
// has other members since. Only a leader can change the members, so that cluster could never form.
func unformed(ctx context.Context, s *converge.State) []*engine.Host {
	begun := s.Only(func(h *engine.Host) bool { return h.Facts.Data == actual.DataFilled })
	differs := slices.ContainsFunc(begun, func(h *engine.Host) bool {
		installed, known := planning.BootstrapOf(h.Facts.Files[h.Unit().Path].Text)
		return known && installed.State == "new" && installed.InitialCluster != desired.Founding(s.Cluster).InitialCluster
	})
	used := slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool {
		record := h.Facts.Record
		ours := record.Cluster == s.Cluster.Name && record.Member == h.Name
		return record.ClusterID != "" || h.Facts.Restoring != (actual.Restoring{}) ||
			h.Facts.Adoption.Begun() || slices.Contains(begun, h) && !ours
	})
	if !differs || used || len(s.Absent)+len(s.Replaces) > 0 {
		return nil
	}
	op := diagnosis.Operation{Action: diagnosis.Clear, Names: engine.Names(begun)}
	if err := diagnosis.Allow(op, s.Observer.ReadInitialMembers(ctx, op.Names)); err != nil {
		s.Log.Debug("the cluster is not known to be unformed", "error", err)
		return nil
	}
	return begun
}

func planClearing(s *converge.State, hosts []*engine.Host) *plan.Plan {
	p := &plan.Plan{Cluster: s.Cluster.Name, Hosts: engine.Names(s.Hosts)}
	for _, h := range hosts {
		p.Changes = append(p.Changes, plan.Change{
			Host: h.Name, Action: plan.Update, Kind: plan.Directory, Name: h.Want.Member.DataDir, Task: plan.MoveDataAside,
			Details: []string{
				"the member stops, and its data is moved aside: it has never had a leader, and has other addresses than the inventory",
			},
		})
	}
	p.Changes = append(p.Changes, plan.Change{
		Action: plan.Note, Kind: plan.Member, Name: s.Cluster.Name, Details: []string{"a second plan then creates the cluster"},
	})
	return p
}

// clearUnformed clears the hosts of a cluster that has never formed.
func clearUnformed(o applyOptions, s *converge.State) func(context.Context) error {
	return func(ctx context.Context) error {
		hosts := unformed(ctx, s)
		if len(hosts) == 0 {
			return nil
		}
		p := planClearing(s, hosts)
		if o.Approved != "" && o.Approved != p.Fingerprint() {
			return nil // the comparison of the plans refuses
		}
		if o.Confirm != nil {
			s.Approval.Plan = p
			if err := s.Approval.Approve(o.Confirm)(ctx); err != nil {
				return err
			}
			if err := errors.Join(s.Lock(ctx), s.On(s.Hosts, func(h *engine.Host) error { return converge.ReadFacts(ctx, h) })); err != nil {
				return err
			}
			hosts = unformed(ctx, s) // the operator may have taken long
		}
		err := s.On(hosts, func(h *engine.Host) error {
			h.Role, h.Planned = engine.Replaced, p.Of(h.Name)
			defer func() { h.Role = engine.Stays }()
			return errors.Join(converge.MakeRoom(ctx, h), converge.ReadFacts(ctx, h))
		})
		if err == nil && o.Approved != "" {
			return engine.Local(hint.Add(errors.New("the hosts are cleared, and the cluster needs a second plan"), "run muster plan"))
		}
		return err
	}
}
