package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/step/apiserver"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/switchover"
	"muster/provision/inventory"
	"muster/provision/snapshot"
)

// RestoreOptions say what is restored.
type RestoreOptions struct {
	// File is a snapshot of etcd's or musterd's: a path on the workstation, or HOST:PATH. It may be empty
	// if InterruptedRestore says so.
	File string
	// Identity is the age identity file for an encrypted snapshot.
	Identity string
	// BumpRevision is by how much the restored cluster's revision is higher than
	// the snapshot's, from 0. It should be more than the revisions that clients
	// may have seen since: see snapshot.Bump.
	BumpRevision int64
	// AboveKnown adds BumpRevision to the highest revision that members, hosts, backups or the
	// workstation know of, if that is higher than the snapshot's.
	AboveKnown bool
	// NewCA creates a new CA if certificates are needed and the key of the present one is missing.
	NewCA bool
	// Copy makes a copy, which never writes to the backup location, the ledger or the kube-apiservers of the original.
	// Without it, Restore makes one if it sees the original serve.
	Copy bool
	// AskCopy is asked on other hosts, if Restore cannot see the original. It returns false for a replacement. If it is
	// nil, the replacement is a harm for Options.Accept.
	AskCopy func(cause string) (isCopy bool, err error)
	// Source says where the file comes from; empty for a file that the operator has named.
	Source restore.Source
	// Confirm is shown what will be lost and says whether to go on. It is not
	// called when no host has data that would go.
	Confirm func(restore.Loss) (bool, error)
}

// restoreSteps returns what Restore does on the locked hosts, in order. Everything that can fail for a
// known reason comes before the members stop, with every server.
func restoreSteps(s *restore.Restore, how RestoreOptions, guards shared.Guards, conclude restoreConclusion) []engine.Step {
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

// restoreResult is what a restore that has succeeded knows beyond the state of its run. The fields are as in provision.RestoreReport.
type restoreResult struct {
	Snapshot     snapshot.Contents
	Revision     int64
	Before       string
	NewCA        bool
	Moves        restore.Moves
	ControlPlane kube.Outcome
}

// restoreConclusion is given the result while the hosts are still connected.
type restoreConclusion func(context.Context, restoreResult)

func newResult(s *restore.Restore, restarts kube.Outcome) restoreResult {
	return restoreResult{
		Snapshot: s.Saved, Revision: s.Contents.Revision, Before: s.Before, NewCA: s.NewCA, Moves: s.Moves(), ControlPlane: restarts,
	}
}

// dropCachesStep restarts the control plane. A component that fails must not leave the restore unfinished.
func dropCachesStep(s *restore.Restore, kubernetes *kube.Service, restarts *kube.Outcome) engine.Step {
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
			s.Report(engine.Warning, "deliver", "", fmt.Sprintf("a kube-apiserver may lack its certificates (%v); correct this and run muster apply", err))
		}
		return ctx.Err()
	}
}

// RestoreReport is the outcome of a Restore that succeeded.
type RestoreReport struct {
	Snapshot snapshot.Contents
	// Revision is that at which the cluster began.
	Revision int64
	Changes  int
	Elapsed  time.Duration
	Status   Status
	// Before is the snapshot of the state that was replaced; empty if none was saved.
	Before string
	// Copy says that the cluster is a copy, which leaves the backups and the kube-apiservers of its original alone.
	Copy bool
	// NewCA says that the CA was created, so that every client needs new files.
	NewCA bool
	restore.Moves
	ControlPlane ControlPlane
	// Remaining are the problems that status still reports, with Options.AskKubernetes.
	Remaining []Finding
}

// ControlPlane says which components of Kubernetes were restarted, and what is left to do.
type ControlPlane = kube.Outcome

// InterruptedRestore returns the restore or recovery that the hosts are in, or nil. Unless request
// is empty, it must be the Source.Request of that restore. Restore resumes it when it gets its
// file and its bump.
func InterruptedRestore(ctx context.Context, cluster *inventory.Cluster, o Options, request string) (found *restore.Interrupted, err error) {
	unseen := withReachable(ctx, "restore", cluster, o, func(s *converge.State) error {
		found, err = restore.FindInterrupted(ctx, s, func(begun string) bool { return request == "" || request == begun })
		return nil
	})
	if unseen != nil {
		return nil, unseen
	}
	if request != "" && err != nil { // the request says how to get the snapshot again
		return nil, ctx.Err()
	}
	return found, err
}

// Restore creates the cluster again, with another cluster ID, from a snapshot, on
// all hosts of the inventory. It needs none of the old members, and no data. Data
// that is there is moved aside and kept, and saved on the workstation if possible. A run that was
// interrupted is repeated with the same file.
func Restore(ctx context.Context, cluster *inventory.Cluster, o Options, how RestoreOptions) (*RestoreReport, error) {
	begun, s := time.Now(), &restore.Restore{}
	o = o.withDefaults()
	ctx = metered(ctx, o)
	defer s.RemoveScratch()
	err := readSource(ctx, cluster, o.Log, how, s) // before any host is contacted
	if err == nil {
		s.State, err = begin("restore", cluster, o)
	}
	if err != nil {
		return nil, err
	}
	defer finish(s.State, o)
	if err := s.Do(ctx, shared.LockSteps(s.Run)); err != nil {
		return nil, shared.WithJournals(ctx, s.Run, err)
	}
	report := &RestoreReport{}
	if err := runRestore(ctx, s, how, o.guards(cluster), report.fill(s.State, o, begun)); err != nil {
		return nil, err
	}
	return report, nil
}

// fill returns the end of a restore or a recovery.
func (r *RestoreReport) fill(s *converge.State, o Options, begun time.Time) restoreConclusion {
	return func(ctx context.Context, result restoreResult) {
		*r = RestoreReport{
			Snapshot: result.Snapshot, Revision: result.Revision, Changes: s.Changes(), Elapsed: time.Since(begun), Status: verified(ctx,
				s),
			Before: result.Before, Copy: s.Copy.Is, NewCA: result.NewCA, Moves: result.Moves, ControlPlane: result.ControlPlane,
		}
		r.Remaining = remaining(ctx, s, o) // ControlPlane tells of Kubernetes
	}
}

// readSource checks a snapshot that is on the workstation.
func readSource(ctx context.Context, cluster *inventory.Cluster, log *slog.Logger, how RestoreOptions, s *restore.Restore) error {
	s.Source, s.CAKeyLost, s.MakesCopy, s.AskCopy = how.Source, how.NewCA, how.Copy, how.AskCopy
	s.Source.File = how.File
	if how.File == "" || isOnHost(cluster, how.File) {
		return nil
	}
	return s.Read(ctx, how.Identity, log)
}

// runRestore takes the steps on the locked hosts.
func runRestore(ctx context.Context, s *restore.Restore, how RestoreOptions, guards shared.Guards, conclude restoreConclusion) error {
	defer shared.Tidy(ctx, s.Run, s.TidyTools)
	shared.UseClient(s.State)
	err := s.Do(ctx, restoreSteps(s, how, guards, conclude)...)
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

// remaining returns the problems that status reports after an operation, if the options ask for them.
func remaining(ctx context.Context, s *converge.State, o Options) []Finding {
	var asked Report
	if o.AskKubernetes {
		asked.askStatus(ctx, s)
	}
	return asked.Remaining
}

// isOnHost reports whether a name has the form HOST:PATH, and is no file on the workstation.
func isOnHost(cluster *inventory.Cluster, name string) bool {
	_, err := os.Stat(name)
	return err != nil && slices.ContainsFunc(cluster.Hosts, func(h inventory.Host) bool { return strings.HasPrefix(name, h.Name+":/") })
}
