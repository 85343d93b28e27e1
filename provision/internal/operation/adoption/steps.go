package adoption

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/oldetcd"
)

// adoptSteps returns what adopt does, in order.
func adoptSteps(a *Adoption, confirm func(context.Context, Takeover) (bool, error)) []engine.Step {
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
				return engine.Group(TakeOverSteps(a), engine.Once("look for its key", a.ReportKeys))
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

// TakeOverSteps install the new members, and give them the data of the old ones.
func TakeOverSteps(a *Adoption) engine.Step {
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

// Run takes the steps. confirm is as in provision.AdoptOptions.
func Run(ctx context.Context, a *Adoption, confirm func(context.Context, Takeover) (bool, error)) error {
	err := a.Do(ctx, adoptSteps(a, confirm)...)
	if errors.As(err, new(*UndoneError)) {
		encryptAdopted(context.WithoutCancel(ctx), a.State)
	}
	if errors.Is(err, engine.ErrDeclined) {
		return engine.ErrDeclined
	}
	return shared.WithJournals(ctx, a.Run, err)
}

// leaveOutForUndo lets an undo go on without some hosts that cannot be reached.
func leaveOutForUndo(a *Adoption, failed engine.Errors) error {
	if !a.Undoes || len(failed) == len(a.Hosts) || errors.Is(failed, engine.ErrLocal) {
		return failed
	}
	for _, e := range failed { // Survey decides whether the undo can do without them
		h := a.Only(func(h *engine.Host) bool { return h.Name == e.Host })[0]
		a.LeaveOut(h, fmt.Sprintf("this host is left out: %v; if it comes back, run muster adopt --undo again", e.Err))
	}
	return nil
}

// encryptAdopted encrypts the snapshots of an adoption or its return that no run will go on with.
func encryptAdopted(ctx context.Context, s *converge.State) {
	dir := s.Members.BackupDir("adopt")
	names, _ := fs.Glob(os.DirFS(dir), "*.db") // the pattern is valid
	for _, name := range names {
		shared.EncryptKept(ctx, s, filepath.Join(dir, name))
	}
}
