package provision

import (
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

// Steps returns all that one run of apply does, in order. Hosts pass through neighbouring EachHost steps
// independently of each other; every other entry waits for all. startOver and orStartOver end the run, and
// runApply begins a new one from the top.
//
// The lock comes before the facts so that they cannot change any more, and
// the checks come before everything that outlives the run. While the operator
// reviews the plan nothing is locked: afterwards the hosts are read again.
func (a *applying) Steps() []engine.Step {
	s, o, asks := a.s, a.o, a.o.Confirm != nil
	lockAndRead := engine.Group(engine.Once("lock", a.lock), shared.ReadSteps(s, "facts", converge.ReadFactsAndTimeDisk))
	return []engine.Step{
		// Read the hosts.
		shared.ConnectStep(s),
		engine.If(asks, shared.ReadSteps(s, "look", converge.ReadFacts)),
		engine.If(!asks, lockAndRead),
		engine.When(a.migrationIsInterrupted,
			engine.If(asks, engine.Once("lock", s.Lock)),
			engine.Silent(a.migrate),
			engine.Silent(startOver),
		),

		// Decide.
		engine.Once("clear unformed", clearUnformed(o, s)),
		engine.If(asks, planSteps(o, s), engine.Once("confirm", s.Approval.Approve(o.Confirm)), lockAndRead),
		planSteps(o, s),
		engine.Once("compare/plan", s.Approval.CheckApproved(o.Approved)),
		engine.Once("permit", s.Risks.PermitPlan),
		engine.Once("show", a.show),

		// Migrate to another server. The next run makes the remaining changes.
		engine.When(a.needsMigration,
			engine.Once("distribute", s.Programs.DistributePlanned(s.Run)),
			engine.Silent(a.migrate),
			engine.Silent(startOver),
		),

		// Change the hosts and the members.
		engine.Once("remember", beginCluster(s)),
		engine.Once("certificates", a.makeCertificates),
		engine.If(kubekeys.Wanted(s.Cluster), engine.Once(kube.KeysStep, a.saveKubernetesKeys)),
		shared.InstallSteps(s),
		engine.EachHost("unit", converge.ExceptRolling(install.Unit)),
		engine.Once("start", a.start),
		engine.Once("isolate", s.Membership.Isolate),
		engine.Once("prune members", a.orStartOver(s.Membership.Prune)),
		engine.EachHost("make room", converge.MakeRoom),
		engine.If(len(kube.Machines(s.Run)) > 0, engine.Once("deliver", a.deliverBeforeRestarts)),
		engine.Once("roll", a.orStartOver(s.Roller.Roll)),
		engine.Once("ready", a.awaitReady),
		engine.EachHost("backups", install.Backup),
		engine.Once("members", a.orStartOver(s.Membership.ChangeMembers)),
		engine.Once("verify", s.Verifier.Verify),
		engine.Once("move data", s.Roller.MoveData),
		engine.EachHost("tidy images", install.TidyImages),
		shared.DeliverSteps(s),
		shared.ControlPlaneStep(s.Run, s.Kubernetes.UpdateControlPlane),
		engine.Once("kubeadm", s.Installer.ExcludeOldInstaller),
		shared.BackupStep(s),

		// Record the verified cluster, and report.
		engine.Call(a.rememberVerified),
		engine.When(a.doubtsHistory, engine.Once("history/verified", failOnLostWrites(s))),
		engine.Call(a.rememberKubernetes),
		engine.Call(a.warnOfRivals),
		engine.Call(a.warnOfClearSnapshots),
		engine.Silent(a.endRestore),
		shared.StillWorksStep(s.Run, &a.kubernetes),
		engine.Silent(a.failIfIncomplete),
		engine.Call(a.conclude),
	}
}

// runApply takes the steps until a run does not start over. It returns the number of changes of all runs.
func runApply(ctx context.Context, o applyOptions) (changes int, err error) {
	followsMigration := false
	for {
		var a *applying
		if a, err = runOnce(ctx, o); a == nil {
			return changes, err
		}
		changes += a.changes
		o.NewCluster = false // a further plan is for the cluster that this one has created
		switch {
		case errors.Is(err, errServerChanged) && !followsMigration:
			followsMigration = true
			o.Approved = "" // the approved plan is done, apart from what a restore does not do
		case a.needsNewPlan:
			followsMigration = false
			a.s.Report(engine.Note, "plan", "", "the members answer now and need further changes; making a new plan")
		default:
			return changes, err
		}
	}
}

// runOnce takes the steps with new connections and hooks. The run is nil if it could not begin.
func runOnce(ctx context.Context, o applyOptions) (*applying, error) {
	s, finish, err := o.Begin()
	if err != nil {
		return nil, err
	}
	defer finish()
	a := newApplying(s, o)
	if err = s.Do(ctx, a.Steps()...); err != nil {
		err = a.explain(ctx, err)
	}
	a.changes = s.Changes()
	return a, err
}

// explain returns the error with which a run ends.
func (a *applying) explain(ctx context.Context, err error) error {
	if !a.migrates { // the recovery has asked the hosts before it started the members again
		err = shared.Explain(ctx, a.s.Run, err)
	}
	switch {
	case a.verified:
	case errors.Is(err, engine.ErrDeclined):
		return engine.ErrDeclined
	case a.creates:
		warnOfOpenPoints(a.s)
	}
	return err
}

// errServerChanged ends a run that has created the cluster again. The next one makes the remaining changes.
var errServerChanged = errors.New("the server has changed")

func startOver(context.Context) error { return errServerChanged }

// orStartOver is for a step that may find members which answer only now, and need changes that the plan did not
// list. The next run makes a further plan. Nobody approves the removal of a member unseen.
func (a *applying) orStartOver(step func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		err := step(ctx)
		if unplanned, found := errors.AsType[*converge.UnplannedError](err); found {
			a.needsNewPlan = a.o.Approved == "" && (a.o.Confirm != nil || unplanned.Move.Action != plan.Remove)
		}
		return err
	}
}

// applyOptions are those of provision.Options that apply needs, and its way back to package provision.
type applyOptions struct {
	// Confirm, Show, Approved and NewCluster are as in provision.Options.
	Confirm    func(context.Context, *plan.Plan) (bool, error)
	Show       func(*plan.Plan)
	Approved   string
	NewCluster bool
	Guards     shared.Guards
	// Begin prepares a run. finish runs the hooks after it, and closes its connections.
	Begin func() (s *converge.State, finish func(), err error)
	// Migrated is called when a migration to another server has succeeded.
	Migrated func(context.Context, *converge.State)
	// Conclude is given the result of the last run, while its hosts are still connected.
	Conclude func(context.Context, *converge.State, applyResult)
}

// applyResult is what a run that has succeeded knows beyond its state.
type applyResult struct {
	// Created says that the run has created the cluster.
	Created bool
	// Endpoints are the client URLs of the members, if the run has changed them.
	Endpoints []string
}

// applying is one run of apply: a plan, and its changes.
type applying struct {
	s *converge.State
	o applyOptions

	kubernetes   kube.Service // whether it worked before the first change
	creates      bool         // the plan creates the cluster
	migrates     bool         // the migration to another server has begun
	verified     bool         // all changes are made
	doubtful     bool         // the members may lack writes that the state file knows of
	needsNewPlan bool
	changes      int
}

// newApplying prepares one run.
func newApplying(s *converge.State, o applyOptions) *applying { return &applying{s: s, o: o} }

func (a *applying) lock(ctx context.Context) error {
	a.s.Observer.ConnectMembers(ctx)
	return a.s.Lock(ctx)
}

// show shows the plan that is carried out, and notes what there is before the first change.
func (a *applying) show(ctx context.Context) error {
	s, p := a.s, a.s.Approval.Plan
	if !p.Empty() {
		a.kubernetes = s.Kubernetes.ControlPlane().Service(ctx)
	}
	hasIDs := slices.ContainsFunc(s.Hosts, func(h *engine.Host) bool { return !lacksIDs(h) })
	a.creates = len(s.Kubernetes.ControlPlane().Members.Leaving) == 0 && !hasIDs
	if a.o.Show != nil {
		a.o.Show(p)
	}
	return nil
}

func (a *applying) makeCertificates(ctx context.Context) error {
	if err := a.s.Certificates.Share(ctx); err != nil {
		return err
	}
	return a.s.Certificates.Make(ctx)
}

func (a *applying) saveKubernetesKeys(ctx context.Context) error {
	err := a.s.Kubernetes.ControlPlane().SaveKeys(ctx, a.s.Approval.Plan.Changes)
	if errors.Is(err, kube.ErrKeysLocked) {
		a.s.Omissions.UnsavedKeys = err
		return ctx.Err()
	}
	return err
}

func (a *applying) start(ctx context.Context) error {
	// A change of the server, or a recovery, that was killed before its switch may have left writes blocked.
	a.s.Members.Ready.Blocked = collector.TargetOf(a.s.Run).Phase().Phase == phase.Preparing
	return a.s.Roller.StartMembers(ctx)
}

func (a *applying) awaitReady(ctx context.Context) error {
	if err := a.s.Members.AwaitReady(ctx); err != nil || !a.s.Members.Ready.Blocked {
		return err
	}
	return shared.LiftSeal(ctx, a.s)
}

func (a *applying) rememberVerified(ctx context.Context) {
	a.verified = true
	a.doubtful = a.s.Ledger.RememberVerified(ctx)
}

func (a *applying) doubtsHistory() bool { return a.doubtful }

func (a *applying) rememberKubernetes(ctx context.Context) {
	a.s.Ledger.RememberKubernetes(ctx, a.s.Observer.Readings)
}

func (a *applying) endRestore(ctx context.Context) error { return endRestore(ctx, a.s) }

// failIfIncomplete records the baselines for a run that will have no report.
func (a *applying) failIfIncomplete(ctx context.Context) error {
	err := shared.Incomplete(ctx, a.s)
	if err != nil {
		a.s.Baselines.Keep(ctx)
	}
	return err
}

func (a *applying) conclude(ctx context.Context) {
	s, result := a.s, applyResult{Created: a.creates}
	hasLeft := len(s.Kubernetes.ControlPlane().Members.Leaving) > 0
	hasJoined := len(s.Replaces) == 0 && slices.ContainsFunc(s.Approval.Plan.Changes, isPromotion)
	if !a.creates && (hasLeft || hasJoined) {
		for _, h := range s.Cluster.Hosts {
			result.Endpoints = append(result.Endpoints, h.ClientURL())
		}
	}
	a.o.Conclude(ctx, s, result)
}

// deliverBeforeRestarts gives the kube-apiservers their files before they have to connect again. While
// the members get other CAs, only a missing file is worth the risk that they refuse a new one.
func (a *applying) deliverBeforeRestarts(ctx context.Context) error {
	s := a.s
	var exists, changesCA, lacksFile bool
	for _, h := range s.Hosts {
		exists = exists || h.Facts.Record.ClusterID != ""
		changesCA = changesCA || slices.ContainsFunc(h.Planned, func(c plan.Change) bool { return path.Base(c.Name) == "ca.crt" })
	}
	if err := s.On(s.Hosts, func(h *engine.Host) error { return deliverToNode(ctx, h, changesCA) }); err != nil {
		return err
	}
	due := false
	for _, machine := range s.APIServers {
		due = due || len(machine.Planned) > 0
		lacksFile = lacksFile || slices.ContainsFunc(machine.Planned, func(c plan.Change) bool { return c.Action == plan.Create })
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
	return applyOrReplace(ctx, cluster, o, nil)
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
	return applyOrReplace(ctx, cluster, o, hosts)
}

func applyOrReplace(ctx context.Context, cluster *inventory.Cluster, o Options, replaces []string) (*Report, error) {
	begun, operation := time.Now(), "apply"
	if len(replaces) > 0 {
		operation = "replace"
	}
	o = o.withDefaults()
	how := o.forApply(cluster)
	how.Begin = func() (*converge.State, func(), error) {
		s, err := begin(operation, cluster, o)
		if err != nil {
			return nil, nil, err
		}
		s.Replaces = replaces
		return s, func() { finish(s, o) }, nil
	}
	// The next run reports the status. This one records the baselines.
	how.Migrated = func(ctx context.Context, s *converge.State) { verified(ctx, s) }
	var report *Report
	how.Conclude = func(ctx context.Context, s *converge.State, result applyResult) {
		report = newReport(ctx, s, o, result)
	}
	changes, err := runApply(ctx, how)
	if err != nil {
		return nil, err
	}
	report.Changes, report.Elapsed = changes, time.Since(begun)
	return report, nil
}

func (o Options) forApply(cluster *inventory.Cluster) applyOptions {
	return applyOptions{Confirm: o.Confirm, Show: o.Show, Approved: o.Approved, NewCluster: o.NewCluster, Guards: o.guards(cluster)}
}

func newReport(ctx context.Context, s *converge.State, o Options, result applyResult) *Report {
	report := &Report{Status: verified(ctx, s), OutdatedLists: s.Kubernetes.OutdatedLists, Endpoints: result.Endpoints}
	if result.Created {
		report.Open = findingsOf(openPoints(s))
	}
	if o.AskKubernetes {
		report.awaitHealth(ctx, s, o)
	}
	return report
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
func (a *applying) warnOfRivals(context.Context) {
	s := a.s
	for _, h := range s.Hosts {
		for _, r := range collector.Rivals(h.Facts, h.Want.Member) {
			f := r.Finding(h.Name)
			s.Report(engine.Warning, "verify", h.Name, f.What+"; "+f.Remedy)
		}
	}
}

func isPromotion(c plan.Change) bool { return c.Kind == plan.Member && c.Action == plan.Promote }
