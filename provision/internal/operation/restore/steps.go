package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/switchover"
	"muster/provision/snapshot"
)

// Steps returns what Restore does on the locked hosts, in order. Everything that can fail for a
// known reason comes before the members stop, with every server.
func Steps(s *Restore, how Options, guards shared.Guards, conclude Conclusion) []engine.Step {
	var kubernetes kube.Service
	var restarts kube.Outcome
	return []engine.Step{
		engine.EachHost("facts", converge.ReadFactsAndTimeDisk),
		engine.Once("resume", func(ctx context.Context) error {
			if how.File == "" {
				return s.resumer.resume(ctx)
			}
			if err := s.Loader.Open(ctx, how.Identity); err != nil {
				return err
			}
			if how.AboveKnown {
				s.Snapshot.margin = &how.BumpRevision
			} else if err := s.Loader.raise(ctx, how.BumpRevision); err != nil {
				return engine.Local(err)
			}
			return s.resumer.resume(ctx)
		}),
		engine.Once("preflight", func(ctx context.Context) error {
			// recover has checked the releases before it stopped the members.
			if err := s.validation.preflight(ctx); err != nil || s.plan.recovers {
				return err
			}
			_, err := shared.CheckReleases(ctx, s.state, guards)
			return err
		}),
		engine.Once("examine", s.replaced.findPresent),
		engine.Once("preflight", func(ctx context.Context) error {
			return cmp.Or(s.validation.checkLocation(ctx), s.authority.checkCAKey(ctx))
		}),
		engine.Once("encryption keys", func(ctx context.Context) error {
			if s.Snapshot.readable() == "" {
				return nil
			}
			restarts.Left = s.state.Kubernetes.ControlPlane().MissingKeys(ctx, s.Snapshot.readable())
			for _, text := range restarts.Left {
				s.Report(engine.Warning, "encryption keys", "", text)
			}
			return ctx.Err()
		}),
		engine.Once("permit", func(ctx context.Context) error {
			if s.plan.recovers || !s.plan.createsCluster() { // the operator has agreed before the members stopped
				return nil
			}
			return cmp.Or(shared.ForeseeOtherServer(ctx, s.state), shared.ForeseeRetention(ctx, s.state, guards))
		}),
		engine.Once("confirm", s.confirmation.confirm(how.Confirm)),
		engine.Once("certificates", shared.Noting(s.state, &kubernetes, s.prepare)),
		shared.InstallSteps(s.state,
			engine.Once("save", s.rollback.saveUnserved),
			engine.Once("revision", s.Loader.raiseAboveKnown),
			engine.Once("distribute", s.Transfer.Distribute),
			engine.EachHost("snapshot", s.Transfer.Upload),
			engine.Once("build", s.Builder.Build),
		),
		engine.EachHost("unit", switchover.TryUnit),
		engine.Once("identify", s.plan.identify),
		engine.Once("save", s.rollback.savePresent),
		engine.Once("remember", s.replaced.remember),
		engine.Once("stop", s.Switch.stop),
		engine.EachHost("put aside", s.Switch.PutAside),
		engine.EachHost("data directory", install.DataDirectory),
		engine.EachHost("unit", install.Unit),
		engine.Once("start", s.state.Roller.StartStopped),
		engine.Once("restart if due", s.state.Roller.Roll),
		engine.Once("ready", s.downtime.awaitService),
		engine.Once("verify", s.state.Verifier.Verify),
		engine.Once("compare", s.validation.compareKeys),
		engine.EachHost("backups", install.Backup),
		engine.EachHost("tidy images", install.TidyImages),
		engine.Once("deliver", deliverIfPossible(s.state)),
		dropCachesStep(s, &kubernetes, &restarts),
		engine.Once("save/replaced", s.rollback.saveReplaced),
		shared.BackupStep(s.state),
		// The upload can take long. Until tidy the records have the snapshot, so the run after an interruption still names it.
		engine.Once("save/copy", func(ctx context.Context) error {
			if s.rollback.before != "" {
				s.state.Members.CopyToHost(ctx, s.rollback.before)
			}
			s.rollback.logWayBack()
			return ctx.Err()
		}),
		engine.EachHost("tidy", s.Switch.Tidy),
		engine.Call(func(ctx context.Context) { s.state.Ledger.RememberVerified(ctx) }),
		engine.Call(func(ctx context.Context) { encryptWorkingCopy(ctx, s.state, how.File) }),
		engine.Call(func(ctx context.Context) { conclude(ctx, newResult(s, restarts)) }),
	}
}

// Run takes the steps on the locked hosts.
func Run(ctx context.Context, s *Restore, how Options, guards shared.Guards, conclude Conclusion) error {
	defer shared.Tidy(ctx, s.Run, s.Switch.TidyTools)
	shared.UseClient(s.state)
	err := s.Do(ctx, Steps(s, how, guards, conclude)...)
	if err == nil {
		return nil
	}
	if errors.Is(err, engine.ErrDeclined) {
		return engine.ErrDeclined
	}
	failure := shared.WithJournals(ctx, s.Run, err)
	if ctx.Err() == nil {
		_ = s.rollback.saveReplaced(ctx) // the next run tries again
	}
	s.rollback.noteReplaced()
	return failure
}

// Options are as in provision.RestoreOptions.
type Options struct {
	File         string
	Identity     string
	BumpRevision int64
	AboveKnown   bool
	NewCA        bool
	Copy         bool
	AskCopy      func(cause string) (isCopy bool, err error)
	Source       Source
	Confirm      func(Loss) (bool, error)
}

// Result is what a restore that has succeeded knows beyond the state of its run. The fields are as in provision.RestoreReport.
type Result struct {
	Snapshot     snapshot.Contents
	Revision     int64
	Before       string
	NewCA        bool
	Moves        Moves
	ControlPlane kube.Outcome
}

// Conclusion is given the result while the hosts are still connected.
type Conclusion func(context.Context, Result)

func newResult(s *Restore, restarts kube.Outcome) Result {
	return Result{
		Snapshot: s.Snapshot.Saved, Revision: s.Snapshot.Contents.Revision, Before: s.rollback.before,
		NewCA: s.authority.isNew, Moves: s.replaced.moves, ControlPlane: restarts,
	}
}

// dropCachesStep restarts the control plane. A component that fails must not leave the restore unfinished.
func dropCachesStep(s *Restore, kubernetes *kube.Service, restarts *kube.Outcome) engine.Step {
	return engine.Once(kube.Step, func(ctx context.Context) error {
		plane := s.state.Kubernetes.ControlPlane()
		for _, url := range s.replaced.moves.Gone {
			plane.Members.Leaving = append(plane.Members.Leaving, collector.HostAt("", url))
		}
		outcome := plane.DropCaches(ctx)
		if !outcome.Failed {
			if err := kubernetes.Check(ctx); err != nil {
				outcome.Failed, outcome.Left = true, append(outcome.Left, err.Error()+"; "+hint.Of(err))
			}
		}
		outcome.Left = append(restarts.Left, outcome.Left...)
		*restarts = outcome
		return ctx.Err()
	})
}

// deliverIfPossible brings the kube-apiservers their files. Their machines may be lost as well,
// which must not keep the restore from ending.
func deliverIfPossible(s *converge.State) func(context.Context) error {
	return func(ctx context.Context) error {
		if s.Copy.Is { // the kube-apiservers of the inventory may be those of the original
			return nil
		}
		if err := apiserver.Deliver(s.Run, s.PKI)(ctx); err != nil && ctx.Err() == nil {
			s.Report(engine.Warning, "deliver", "",
				fmt.Sprintf("a kube-apiserver may lack its certificates (%v); correct this and run muster apply", err))
		}
		return ctx.Err()
	}
}

// encryptWorkingCopy encrypts the snapshot that a restore has used, if muster has copied it from a
// host and the inventory has a recipient.
func encryptWorkingCopy(ctx context.Context, s *converge.State, file string) {
	dir := filepath.Dir(file)
	if filepath.Ext(file) != ".db" || dir != s.Members.BackupDir("recover") && dir != s.Members.BackupDir("resumed") {
		return
	}
	shared.EncryptKept(ctx, s, file)
}

// prepare creates the certificates, and determines what is to be installed. As the first step that
// changes something, it begins by saving what an earlier restore has replaced.
func (s *Restore) prepare(ctx context.Context) error {
	if err := s.rollback.saveEarlier(ctx); err != nil {
		return err
	}
	if err := s.authority.makeCertificates(ctx); err != nil {
		return err
	}
	if err := s.state.Installer.CompareAll(ctx); err != nil {
		return err
	}
	return s.On(s.Hosts, func(h *engine.Host) error { return s.Switch.spare(ctx, h) })
}
