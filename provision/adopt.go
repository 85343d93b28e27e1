package provision

import (
	"context"
	"errors"
	"fmt"
	"time"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/engine"
	"muster/provision/internal/operation/adoption"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/oldetcd"
	"muster/provision/inventory"
)

// AdoptOptions say how an etcd is taken over.
type AdoptOptions struct {
	// CAKey is the key of the old cluster's CA in PEM, when no host has it.
	CAKey []byte
	// Confirm is shown what will happen and says whether to go on; nil to go on.
	Confirm func(context.Context, adoption.Takeover) (bool, error)
	// Undo starts the old members of an interrupted run again instead.
	Undo bool
	// NewCA allows an adoption after which each client needs new certificates: that of an etcd without
	// TLS, without client certificates, or without the key of its CA.
	NewCA bool
	// DropV2 allows a move, in either direction, that leaves the data of the v2 API behind.
	DropV2 bool
	// RootPassword is that of etcd's user root, for old members that do not give muster's certificate that role.
	RootPassword string
}

func (how AdoptOptions) adoption() *adoption.Adoption {
	return &adoption.Adoption{CAKey: how.CAKey, NewCA: how.NewCA, DropV2: how.DropV2, Undoes: how.Undo, RootPassword: how.RootPassword}
}

// AdoptReport is the outcome of an Adopt that succeeded.
type AdoptReport struct {
	Changes int
	Elapsed time.Duration
	// Pause is for how long writes were refused; 0 when the members went on with
	// their data one after the other, or when an earlier run has begun it.
	Pause  time.Duration
	Status Status
	// Remaining are the problems that status still reports, with Options.AskKubernetes.
	Remaining []Finding
}

// adoptSteps returns what adopt does, in order.
func adoptSteps(a *adoption.Adoption, confirm func(context.Context, adoption.Takeover) (bool, error)) []engine.Step {
	s := a.State
	var kubernetes kube.Service
	return []engine.Step{
		engine.EachHostOr("connect", engine.Connect,
			func(_ context.Context, failed engine.Errors) error { return leaveOutForUndo(a, failed) }),
		engine.Once("lock", s.Lock),
		engine.EachHost("facts", converge.ReadFactsAndTimeDisk),
		engine.EachHost("look", a.Look),
		engine.Once("survey", a.Survey),
		engine.Once("plan", shared.Noting(s, &kubernetes, a.PlanKubeadm(a.Undoes))),
		engine.If(a.Undoes,
			engine.Once("preflight", a.CheckReturn),
			engine.Once("confirm", a.ConfirmReturn(confirm)),
			engine.Once("undo", a.Undo),
		),
		engine.If(!a.Undoes,
			engine.Once("preflight", a.Preflight),
			engine.Once("preflight", a.CheckConsent),
			engine.Once("confirm", a.Confirm(confirm)),
			engine.Later(func() engine.Step {
				if a.IsOver() {
					return engine.Group(engine.Once("ready", s.Members.AwaitReady), engine.Once("verify", s.Verifier.Verify))
				}
				return engine.Group(takeOverSteps(a), engine.Once("look for its key", a.ReportKeys))
			}),
			engine.EachHost("old data", oldetcd.Retire),
			shared.BackupStep(s),
		),
		engine.Call(func(ctx context.Context) { encryptAdopted(context.WithoutCancel(ctx), s) }),
		// With a new CA no kube-apiserver is ready before the operator gives it new files.
		engine.If(!a.NewCA, engine.Later(func() engine.Step { return shared.ControlPlaneStep(s.Run, s.Kubernetes.ControlPlane().LoadCA) })),
		engine.Once("kubeadm", a.UpdateKubeadm),
		shared.StillWorksStep(s.Run, &kubernetes),
	}
}

// runAdoption takes the steps. confirm is as in provision.AdoptOptions.
func runAdoption(ctx context.Context, a *adoption.Adoption, confirm func(context.Context, adoption.Takeover) (bool, error)) error {
	err := a.Do(ctx, adoptSteps(a, confirm)...)
	if errors.As(err, new(*adoption.UndoneError)) {
		encryptAdopted(context.WithoutCancel(ctx), a.State)
	}
	if errors.Is(err, engine.ErrDeclined) {
		return engine.ErrDeclined
	}
	return shared.Explain(ctx, a.Run, err)
}

// leaveOutForUndo lets an undo go on without some hosts that cannot be reached.
func leaveOutForUndo(a *adoption.Adoption, failed engine.Errors) error {
	if !a.Undoes || len(failed) == len(a.Hosts) || errors.Is(failed, engine.ErrLocal) {
		return failed
	}
	for _, e := range failed { // Survey decides whether the undo can do without them
		h := a.Only(func(h *engine.Host) bool { return h.Name == e.Host })[0]
		a.LeaveOut(h, fmt.Sprintf("this host is left out: %v; if it comes back, run muster adopt --undo again", e.Err))
	}
	return nil
}

// takeOverSteps install the new members, and give them the data of the old ones.
func takeOverSteps(a *adoption.Adoption) engine.Step {
	return engine.Group(
		engine.Once("authority", a.ImportCA),
		engine.Once("certificates", a.MakeCertificates),
		shared.InstallSteps(a.State, engine.EachHost("check the binary", a.CheckProgram)),
		engine.EachHost("prepare", a.Prepare),
		engine.Once("user", a.AddUser),
		engine.If(a.InPlace(),
			engine.Once("take over", a.TakeOver),
			engine.Once("ready", a.Members.AwaitReady),
			engine.Once("verify", a.Verifier.Verify),
			engine.EachHost("backups", install.Backup),
		),
		engine.If(!a.InPlace(),
			engine.Once("resume", a.Resume),
			engine.Once("rehearse", a.Rehearse),
			engine.Once("build", a.Preload),
			engine.Once("move", a.Guarded(
				engine.EachHost("note", a.Note),
				engine.Once("seal", a.Seal),
				engine.Once("distribute", a.Distribute),
				engine.EachHost("snapshot", a.Upload),
				engine.Once("build", a.Build),
				engine.EachHost("note", a.Note),
				engine.Once("stop", a.Stop),
				engine.EachHost("put aside", a.PutAside),
				engine.EachHost("data directory", install.DataDirectory),
				engine.EachHost("unit", install.Unit),
				engine.Once("start", a.Roller.StartStopped),
				engine.Once("ready", a.Members.AwaitReady),
				engine.Once("compare", a.Compare),
			)),
			engine.EachHost("finish", a.Finish),
			engine.Once("unseal", a.Unseal),
			engine.Once("verify", a.Verifier.Verify),
			engine.EachHost("backups", install.Backup),
			engine.EachHost("tidy", a.Tidy),
		),
	)
}

// Adopt takes over an etcd that a unit or a static pod runs on
// the hosts of the inventory. Its members go on, one at a time, with the data
// they have when the inventory names etcd as the server and their data directory
// as dataDir. Otherwise the data is moved by a snapshot, and writes are refused
// for as long as that takes. The cluster's CA stays if it can. Nothing is deleted, and what
// ran the old members is kept beside.
//
// It may be run again at any time: a run that failed or was killed is gone on
// with, and a cluster that was taken over is only verified.
func Adopt(ctx context.Context, cluster *inventory.Cluster, o Options, how AdoptOptions) (*AdoptReport, error) {
	begun := time.Now()
	o = o.withDefaults()
	s, err := begin("adopt", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(s, o)
	a := how.adoption()
	a.State = s
	defer shared.Tidy(ctx, s.Run, a.TidyTools)
	if err := runAdoption(ctx, a, how.Confirm); err != nil {
		return nil, err
	}
	report := &AdoptReport{Changes: s.Changes(), Elapsed: time.Since(begun), Pause: a.Pause}
	if !how.Undo {
		report.Status = verified(ctx, s)
		report.Remaining = remaining(ctx, s, o)
	}
	return report, nil
}
