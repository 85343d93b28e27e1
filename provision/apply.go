package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"muster/provision/base/clock"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/operation/doctor"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/workstation/kubekeys"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// applySteps returns what Apply does, in order: it reads the hosts, decides, and changes them. Hosts pass through
// neighbouring EachHost steps independently of each other; a Once step waits for all.
//
// The lock comes before the facts so that they cannot change any more, and
// the checks come before everything that outlives the run. While the operator
// reviews the plan nothing is locked: afterwards the hosts are read again.
func applySteps(o Options, s *converge.State) (read, decide, change []engine.Step) {
	lock := engine.Once("lock", func(ctx context.Context) error {
		s.Observer.ConnectMembers(ctx)
		return s.Lock(ctx)
	})
	locked := append([]engine.Step{lock}, shared.ReadSteps(s, "facts", converge.ReadFactsAndTimeDisk)...)
	read, decide = []engine.Step{shared.ConnectStep(s)}, []engine.Step{engine.Once("clear unformed", clearUnformed(o, s))}
	if o.Confirm == nil {
		read = append(read, locked...)
	} else {
		read = append(read, shared.ReadSteps(s, "look", converge.ReadFacts)...)
		decide = slices.Concat(decide, planSteps(o, s), []engine.Step{engine.Once("confirm", s.Approval.Approve(o.Confirm))}, locked)
	}
	decide = append(decide, planSteps(o, s)...)
	decide = append(decide,
		engine.Once("compare/plan", s.Approval.CheckApproved(o.Approved)),
		engine.Once("permit", s.Risks.PermitPlan),
		engine.Once("show", s.Approval.Show(o.Show)),
	)
	return read, decide, changeSteps(s)
}

// changeSteps carry out a plan, unless that changes the server.
func changeSteps(s *converge.State) []engine.Step {
	_, deliver := shared.APIServerSteps(s)
	steps := []engine.Step{
		engine.Once("remember", beginCluster(s)),
		engine.Once("certificates", func(ctx context.Context) error {
			if err := s.Certificates.Share(ctx); err != nil {
				return err
			}
			return s.Certificates.Make(ctx)
		}),
	}
	if kubekeys.Wanted(s.Cluster) {
		steps = append(steps, engine.Once(kube.KeysStep, func(ctx context.Context) error {
			err := s.Kubernetes.ControlPlane().SaveKeys(ctx, s.Approval.Plan.Changes)
			if errors.Is(err, kube.ErrKeysLocked) {
				s.Omissions.UnsavedKeys, err = err, ctx.Err()
			}
			return err
		}))
	}
	steps = append(steps, shared.InstallSteps(s)...)
	steps = append(steps,
		engine.EachHost("unit", converge.ExceptRolling(install.Unit)),
		engine.Once("start", func(ctx context.Context) error {
			// A change of the server, or a recovery, that was killed before its switch may have left writes blocked.
			s.Members.Ready.Blocked = collector.TargetOf(s.Run).Phase().Phase == phase.Preparing
			return s.Roller.StartMembers(ctx)
		}),
		engine.Once("isolate", s.Membership.Isolate),
		engine.Once("prune members", s.Membership.Prune),
		engine.EachHost("make room", converge.MakeRoom),
	)
	if len(kube.Machines(s.Run)) > 0 {
		steps = append(steps, engine.Once("deliver", func(ctx context.Context) error { return deliverBeforeRestarts(ctx, s) }))
	}
	steps = append(steps,
		engine.Once("roll", s.Roller.Roll),
		engine.Once("ready", func(ctx context.Context) error {
			if err := s.Members.AwaitReady(ctx); err != nil || !s.Members.Ready.Blocked {
				return err
			}
			return shared.LiftSeal(ctx, s)
		}),
		engine.EachHost("backups", install.Backup),
		engine.Once("members", s.Membership.ChangeMembers),
		engine.Once("verify", s.Verifier.Verify),
		engine.Once("move data", s.Roller.MoveData),
		engine.EachHost("tidy images", install.TidyImages),
	)
	restart := shared.ControlPlaneSteps(s, s.Kubernetes.UpdateControlPlane)
	return slices.Concat(steps, deliver, restart, []engine.Step{engine.Once("kubeadm", s.Installer.ExcludeOldInstaller)},
		shared.BackupSteps(s))
}

// deliverBeforeRestarts gives the kube-apiservers their files before they have to connect again. While
// the members get other CAs, only a missing file is worth the risk that they refuse a new one.
func deliverBeforeRestarts(ctx context.Context, s *converge.State) error {
	var exists, changesCA, lacksFile bool
	for _, h := range s.Hosts {
		exists = exists || h.Facts.Record.ClusterID != ""
		changesCA = changesCA || slices.ContainsFunc(h.Planned, func(c plan.Change) bool { return path.Base(c.Name) == "ca.crt" })
	}
	if err := s.On(s.Hosts, func(h *engine.Host) error { return deliverToNode(ctx, h, changesCA) }); err != nil {
		return err
	}
	due := false
	for _, a := range s.APIServers {
		due = due || len(a.Planned) > 0
		lacksFile = lacksFile || slices.ContainsFunc(a.Planned, func(c plan.Change) bool { return c.Action == plan.Create })
	}
	if !exists || !due || (changesCA && !lacksFile) {
		return nil
	}
	return apiserver.Deliver(s.Run, s.PKI)(ctx)
}

// deliverToNode writes the files of a stacked kube-apiserver, which would otherwise wait for the restart of its member.
func deliverToNode(ctx context.Context, h *engine.Host, changesCA bool) error {
	isMissing := func(c plan.Change) bool { return kube.IsDelivery(c) && c.Action == plan.Create }
	if changesCA && !slices.ContainsFunc(h.Planned, isMissing) {
		return nil
	}
	later := slices.DeleteFunc(slices.Clone(h.Planned), kube.IsDelivery)
	h.Planned = slices.DeleteFunc(slices.Clone(h.Planned), func(c plan.Change) bool { return !kube.IsDelivery(c) })
	err := install.Files(ctx, h)
	h.Planned = append(h.Planned, later...)
	return err
}

// Report is the outcome of an Apply that succeeded.
type Report struct {
	// Changes is how many changes were made; 0 when the cluster was as the
	// inventory wants it.
	Changes int
	Elapsed time.Duration
	Status  Status
	// Open is what a cluster that this run has created still needs before it is left alone.
	Open []Finding
	// Endpoints are the client URLs of the members, if this run has changed them.
	Endpoints []string
	// OutdatedLists say how to correct the kube-apiservers that still have other members than the cluster.
	OutdatedLists []string
	// KubernetesDown has the causes if no kube-apiserver can write although the members work.
	KubernetesDown []Finding
	// KubernetesUnknown says that no kube-apiserver is known to work or to fail.
	KubernetesUnknown bool
	// Remaining are the problems that status still reports, unless KubernetesDown has them.
	Remaining []Finding
}

// Apply makes the hosts what the inventory says and verifies the cluster they
// form: members are added and removed too. It may be run again at any time, and
// after a run that failed or was killed it goes on from what is there. It does
// what its plan says and nothing else, never deletes data and never creates a
// cluster over data that exists. A server that cannot use the data is an Outage for Options.Accept.
// The error of a run that began is a *Failure,
// which wraps a *converge.IncompleteError if a minority of the hosts was left out;
// when Options.Confirm declines it is ErrDeclined.
func Apply(ctx context.Context, cluster *inventory.Cluster, o Options) (*Report, error) {
	return apply(ctx, cluster, o, nil)
}

// Replace is Apply that gives a host whose member is dead a new member. The host
// may be another machine, at the same address or at a new one in the inventory.
// The dead member is removed from the cluster; data of it that the host still
// has is moved aside. A member with wrong data is replaced, too, and a healthy one is not.
func Replace(ctx context.Context, cluster *inventory.Cluster, o Options, host string) (*Report, error) {
	return ReplaceHosts(ctx, cluster, o, []string{host})
}

// ReplaceHosts is Replace for several hosts. Other hosts whose members are dead are left
// as they are, as long as the cluster has a quorum.
func ReplaceHosts(ctx context.Context, cluster *inventory.Cluster, o Options, hosts []string) (*Report, error) {
	if _, err := Select(cluster, hosts); err != nil {
		return nil, err
	}
	return apply(ctx, cluster, o, hosts)
}

// apply makes a further plan when the members answer only after the first one was carried out,
// and need changes that it did not list. Nobody approves the removal of a member unseen.
func apply(ctx context.Context, cluster *inventory.Cluster, o Options, replaces []string) (*Report, error) {
	begun, changes := time.Now(), 0
	o = o.withDefaults()
	for {
		report, made, err := applyPlan(ctx, cluster, o, replaces)
		changes, o.NewCluster = changes+made, false // a further plan is for the cluster that this one has created
		if errors.Is(err, errServerChanged) {
			o.Approved = "" // the approved plan is done, apart from what a restore does not do
			report, made, err = applyPlan(ctx, cluster, o, replaces)
			changes += made
		}
		var unplanned *converge.UnplannedError
		canAsk := o.Approved == "" && (o.Confirm != nil || errors.As(err, &unplanned) && unplanned.Move.Action != plan.Remove)
		if !canAsk || !errors.As(err, &unplanned) {
			if report != nil {
				report.Changes, report.Elapsed = changes, time.Since(begun)
			}
			return report, err
		}
		o.Reporter.Report(engine.Event{Time: time.Now(), Kind: engine.Note, Step: "plan", Text: "the members answer now and need further changes; making a new plan"})
	}
}

// errServerChanged ends a run that has created the cluster again. The next one makes the remaining changes.
var errServerChanged = errors.New("the server has changed")

// carryOut takes the steps of Apply.
func carryOut(ctx context.Context, o Options, s *converge.State) error {
	read, decide, change := applySteps(o, s)
	err := s.Do(ctx, read...)
	resumes := err == nil && changeIsInterrupted(s)
	switch {
	case resumes && o.Confirm != nil:
		err = s.Do(ctx, engine.Once("lock", s.Lock))
	case err == nil && !resumes:
		err = s.Do(ctx, decide...)
	}
	if err != nil {
		return shared.WithJournals(ctx, s.Run, err)
	}
	if resumes || s.Migration.ServerChange != nil {
		return cmp.Or(changeServer(ctx, o, s), errServerChanged)
	}
	return shared.WithJournals(ctx, s.Run, s.Do(ctx, change...))
}

// applyPlan makes a plan, has it approved and carries it out.
func applyPlan(ctx context.Context, cluster *inventory.Cluster, o Options, replaces []string) (report *Report, changes int, err error) {
	operation := "apply"
	if len(replaces) > 0 {
		operation = "replace"
	}
	s, err := begin(operation, cluster, o)
	if err != nil {
		return nil, 0, err
	}
	s.Replaces = replaces
	creates, show := false, o.Show
	var kubernetes kube.Service
	o.Show = func(p *plan.Plan) { // before the first change
		if !p.Empty() {
			kubernetes = s.Kubernetes.ControlPlane().Service(ctx)
		}
		if creates = len(s.Kubernetes.ControlPlane().Members.Leaving)+len(s.Only(func(h *engine.Host) bool { return h.Facts.Record.ClusterID != "" })) == 0; show != nil {
			show(p)
		}
	}
	defer finish(s, o)
	if err := carryOut(ctx, o, s); err != nil {
		if errors.Is(err, engine.ErrDeclined) {
			return nil, s.Changes(), ErrDeclined
		}
		if creates {
			warnOfOpenPoints(s)
		}
		return nil, s.Changes(), err
	}
	if s.Ledger.RememberVerified(ctx) {
		if err := s.Do(ctx, engine.Once("history/verified", failOnLostWrites(s))); err != nil {
			return nil, s.Changes(), shared.WithJournals(ctx, s.Run, err)
		}
	}
	s.Ledger.RememberKubernetes(ctx, s.Observer.Readings)
	warnOfRivals(s)
	warnOfClearSnapshots(s)
	if err := endRestore(ctx, s); err != nil {
		return nil, s.Changes(), shared.WithJournals(ctx, s.Run, err)
	}
	if err := shared.StillWorks(ctx, s, kubernetes); err != nil {
		return nil, s.Changes(), err
	}
	if err := shared.Incomplete(ctx, s); err != nil {
		s.Baselines.Keep(ctx)
		return nil, s.Changes(), err
	}
	report = &Report{Status: verified(ctx, s), OutdatedLists: s.Kubernetes.OutdatedLists}
	if creates {
		report.Open = findingsOf(openPoints(s))
	} else if len(s.Kubernetes.ControlPlane().Members.Leaving) > 0 || len(replaces) == 0 &&
		slices.ContainsFunc(s.Approval.Plan.Changes, isPromotion) {
		for _, h := range cluster.Hosts {
			report.Endpoints = append(report.Endpoints, h.ClientURL())
		}
	}
	if o.AskKubernetes {
		report.awaitHealth(ctx, s, o)
	}
	return report, s.Changes(), nil
}

// settleTime covers the next attempt of a kube-apiserver to reach a member that was away, and its next lease.
const settleTime = 30 * time.Second

// awaitHealth is askStatus. After changes it looks again while a kube-apiserver fails, which may be about to end.
func (r *Report) awaitHealth(ctx context.Context, s *converge.State, o Options) {
	deadline := time.Now().Add(min(settleTime, s.Members.Ready.Timeout))
	for {
		r.askStatus(ctx, s)
		mayEnd := slices.ContainsFunc(r.Problems(), func(f Finding) bool { return f.Code == string(diagnosis.APIServerNotReady) })
		if !mayEnd || !o.AwaitHealth || s.Changes() == 0 || time.Now().After(deadline) || clock.Pause(ctx, 2*time.Second) != nil {
			return
		}
	}
}

// Problems returns what status still reports as problems, with Options.AskKubernetes.
func (r *Report) Problems() []Finding { return slices.Concat(r.KubernetesDown, r.Remaining) }

// askStatus keeps the word "verified", which is about the members, from standing for the whole cluster.
func (r *Report) askStatus(ctx context.Context, s *converge.State) {
	read := converge.ReadOptions{APIServers: true, SkipDataSources: true}
	// A problem of the first reading may have ended while the run waited for the members.
	_, hadProblem := s.Observer.Findings.First()
	wasIdleApply := s.Approval.Plan != nil && s.Approval.Plan.Empty() && s.Changes() == 0 // a repeated adopt or restore has no plan
	if wasIdleApply && !hadProblem {
		read.HasFacts, read.Earlier = true, s.Observer.Readings
	}
	seen := s.Observer.ReadCluster(ctx, read)
	writes := diagnosis.VerdictOf(s.Cluster.Name, seen.Evidence, seen.Findings).Kubernetes
	r.KubernetesUnknown = writes == diagnosis.WritesUnknown
	problems := findingsOf(slices.DeleteFunc(seen.Findings, func(f diagnosis.Finding) bool { return f.Warning }))
	if writes == diagnosis.WritesFail {
		r.KubernetesDown, r.Remaining = problems, nil
	} else {
		r.KubernetesDown, r.Remaining = nil, problems
	}
}

func openPoints(s *converge.State) diagnosis.Findings {
	return doctor.OpenPoints(s.Cluster, collector.Expiry(s.Desired.Bundle.Hosts[s.Cluster.Hosts[0].Name].Server.Cert),
		RenewalAdvice(s.Cluster))
}

// warnOfOpenPoints is for a first apply that fails after it has created the cluster. The next one does not list them.
func warnOfOpenPoints(s *converge.State) {
	if len(s.Only(func(h *engine.Host) bool { return h.Facts.Record.ClusterID != "" })) == 0 {
		return
	}
	for _, f := range openPoints(s) {
		s.Report(engine.Warning, "verify", "", fmt.Sprintf("still open: %s: %s; %s", f.Code, f.What, f.Remedy))
	}
}

// warnOfRivals names an etcd that a person has only stopped to make room for a member.
func warnOfRivals(s *converge.State) {
	for _, h := range s.Hosts {
		for _, r := range collector.Rivals(h.Facts, h.Want.Member) {
			f := r.Finding(h.Name)
			s.Report(engine.Warning, "verify", h.Name, f.What+"; "+f.Remedy)
		}
	}
}

func isPromotion(c plan.Change) bool { return c.Kind == plan.Member && c.Action == plan.Promote }
