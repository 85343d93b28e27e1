package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/switchover"
	"muster/provision/inventory"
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
				return s.Resume(ctx)
			}
			if err := s.Open(ctx, how.Identity); err != nil {
				return err
			}
			if how.AboveKnown {
				s.Margin = &how.BumpRevision
			} else if err := s.Raise(ctx, how.BumpRevision); err != nil {
				return engine.Local(err)
			}
			return s.Resume(ctx)
		}),
		engine.Once("preflight", func(ctx context.Context) error {
			if err := s.Preflight(ctx); err != nil || s.Recovers { // recover has checked the releases before it stopped the members
				return err
			}
			_, err := shared.CheckReleases(ctx, s.State, guards)
			return err
		}),
		engine.Once("examine", s.FindPresent),
		engine.Once("preflight", func(ctx context.Context) error { return cmp.Or(s.CheckLocation(ctx), s.CheckCAKey(ctx)) }),
		engine.Once("encryption keys", func(ctx context.Context) error {
			if s.Readable() == "" {
				return nil
			}
			restarts.Left = s.Kubernetes.ControlPlane().MissingKeys(ctx, s.Readable())
			for _, text := range restarts.Left {
				s.Report(engine.Warning, "encryption keys", "", text)
			}
			return ctx.Err()
		}),
		engine.Once("permit", func(ctx context.Context) error {
			if s.Recovers || !s.Begins() { // the operator has agreed before the members stopped
				return nil
			}
			return cmp.Or(shared.ForeseeOtherServer(ctx, s.State), shared.ForeseeRetention(ctx, s.State, guards))
		}),
		engine.Once("confirm", s.Confirm(how.Confirm)),
		engine.Once("certificates", shared.Noting(s.State, &kubernetes, s.MakeCertificates)),
		shared.InstallSteps(s.State,
			engine.Once("save", s.SaveUnserved),
			engine.Once("revision", s.RaiseAboveKnown),
			engine.Once("distribute", s.Distribute),
			engine.EachHost("snapshot", s.Upload),
			engine.Once("build", s.Build),
		),
		engine.EachHost("unit", switchover.TryUnit),
		engine.Once("identify", s.Identify),
		engine.Once("save", s.SavePresent),
		engine.Once("remember", s.Remember),
		engine.Once("stop", s.Stop),
		engine.EachHost("put aside", s.PutAside),
		engine.EachHost("data directory", install.DataDirectory),
		engine.EachHost("unit", install.Unit),
		engine.Once("start", s.Roller.StartStopped),
		engine.Once("restart if due", s.Roller.Roll),
		engine.Once("ready", s.AwaitService),
		engine.Once("verify", s.Verifier.Verify),
		engine.Once("compare", s.CompareKeys),
		engine.EachHost("backups", install.Backup),
		engine.EachHost("tidy images", install.TidyImages),
		engine.Once("deliver", deliverIfPossible(s.State)),
		dropCachesStep(s, &kubernetes, &restarts),
		engine.Once("save/replaced", s.SaveReplaced),
		shared.BackupStep(s.State),
		// The upload can take long. Until tidy the records have the snapshot, so the run after an interruption still names it.
		engine.Once("save/copy", func(ctx context.Context) error {
			if s.Before != "" {
				s.Members.CopyToHost(ctx, s.Before)
			}
			s.LogWayBack()
			return ctx.Err()
		}),
		engine.EachHost("tidy", s.Tidy),
		engine.Call(func(ctx context.Context) { s.Ledger.RememberVerified(ctx) }),
		engine.Call(func(ctx context.Context) { encryptWorkingCopy(ctx, s.State, how.File) }),
		engine.Call(func(ctx context.Context) { conclude(ctx, newResult(s, restarts)) }),
	}
}

// Run takes the steps on the locked hosts.
func Run(ctx context.Context, s *Restore, how Options, guards shared.Guards, conclude Conclusion) error {
	defer shared.Tidy(ctx, s.Run, s.TidyTools)
	shared.UseClient(s.State)
	err := s.Do(ctx, Steps(s, how, guards, conclude)...)
	if err == nil {
		return nil
	}
	if errors.Is(err, engine.ErrDeclined) {
		return engine.ErrDeclined
	}
	failure := shared.WithJournals(ctx, s.Run, err)
	if ctx.Err() == nil {
		_ = s.SaveReplaced(ctx) // the next run tries again
	}
	s.NoteWayBack()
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
		Snapshot: s.Saved, Revision: s.Contents.Revision, Before: s.Before, NewCA: s.NewCA, Moves: s.Moves(), ControlPlane: restarts,
	}
}

// ReadSource checks a snapshot that is on the workstation.
func ReadSource(ctx context.Context, cluster *inventory.Cluster, log *slog.Logger, how Options, s *Restore) error {
	s.Source, s.CAKeyLost, s.MakesCopy, s.AskCopy = how.Source, how.NewCA, how.Copy, how.AskCopy
	s.Source.File = how.File
	if how.File == "" || isOnHost(cluster, how.File) {
		return nil
	}
	return s.Read(ctx, how.Identity, log)
}

// isOnHost reports whether a name has the form HOST:PATH, and is no file on the workstation.
func isOnHost(cluster *inventory.Cluster, name string) bool {
	_, err := os.Stat(name)
	return err != nil && slices.ContainsFunc(cluster.Hosts, func(h inventory.Host) bool { return strings.HasPrefix(name, h.Name+":/") })
}

// dropCachesStep restarts the control plane. A component that fails must not leave the restore unfinished.
func dropCachesStep(s *Restore, kubernetes *kube.Service, restarts *kube.Outcome) engine.Step {
	return engine.Once(kube.Step, func(ctx context.Context) error {
		plane := s.Kubernetes.ControlPlane()
		for _, url := range s.Moves().Gone {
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
