// Package apply makes the hosts what the inventory says. It has the list of apply and replace, and the part of it that plan takes.
package apply

import (
	"context"
	"errors"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/workstation/kubekeys"
	"muster/provision/plan"
)

// Steps returns all that one run of apply does, in order. Hosts pass through neighbouring EachHost steps
// independently of each other; every other entry waits for all. startOver and orStartOver end the run, and
// Apply begins a new one from the top.
//
// The lock comes before the facts so that they cannot change any more, and
// the checks come before everything that outlives the run. While the operator
// reviews the plan nothing is locked: afterwards the hosts are read again.
func (a *Run) Steps() []engine.Step {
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

// Apply takes the steps until a run does not start over. It returns the number of changes of all runs.
func Apply(ctx context.Context, o Options) (changes int, err error) {
	followsMigration := false
	for {
		var a *Run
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
func runOnce(ctx context.Context, o Options) (*Run, error) {
	s, finish, err := o.Begin()
	if err != nil {
		return nil, err
	}
	defer finish()
	a := NewRun(s, o)
	if err = s.Do(ctx, a.Steps()...); err != nil {
		err = a.explain(ctx, err)
	}
	a.changes = s.Changes()
	return a, err
}

// explain returns the error with which a run ends.
func (a *Run) explain(ctx context.Context, err error) error {
	if !a.migrates { // the recovery has asked the hosts before it started the members again
		err = shared.WithJournals(ctx, a.s.Run, err)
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
func (a *Run) orStartOver(step func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		err := step(ctx)
		if unplanned, found := errors.AsType[*converge.UnplannedError](err); found {
			a.needsNewPlan = a.o.Approved == "" && (a.o.Confirm != nil || unplanned.Move.Action != plan.Remove)
		}
		return err
	}
}

// Options are those of provision.Options that apply needs, and its way back to package provision.
type Options struct {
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
	Conclude func(context.Context, *converge.State, Result)
}

// Result is what a run that has succeeded knows beyond its state.
type Result struct {
	// Created says that the run has created the cluster.
	Created bool
	// Endpoints are the client URLs of the members, if the run has changed them.
	Endpoints []string
}

// Run is one run of apply: a plan, and its changes.
type Run struct {
	s *converge.State
	o Options

	kubernetes   kube.Service // whether it worked before the first change
	creates      bool         // the plan creates the cluster
	migrates     bool         // the migration to another server has begun
	verified     bool         // all changes are made
	doubtful     bool         // the members may lack writes that the state file knows of
	needsNewPlan bool
	changes      int
}

// NewRun prepares one run.
func NewRun(s *converge.State, o Options) *Run { return &Run{s: s, o: o} }
