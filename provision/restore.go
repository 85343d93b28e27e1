package provision

import (
	"context"
	"time"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/step/kube"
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
		found, err = restore.FindInterrupted(ctx, s.Observer, s.Members,
			func(begun string) bool { return request == "" || request == begun })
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
	begun, source := time.Now(), &restore.Snapshot{}
	o = o.withDefaults()
	ctx = metered(ctx, o)
	defer source.RemoveScratch()
	if err := restore.ReadSource(ctx, cluster, o.Log, restore.Options(how), source); err != nil { // before any host is contacted
		return nil, err
	}
	s, err := begin("restore", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(s, o)
	if err := s.Do(ctx, shared.LockSteps(s.Run)); err != nil {
		return nil, withJournals(ctx, s.Run, err)
	}
	report := &RestoreReport{}
	r := restore.New(s, source, restore.Request{MakesCopy: how.Copy, AskCopy: how.AskCopy, CAKeyLost: how.NewCA})
	if err := restore.Run(ctx, r, restore.Options(how), o.guards(cluster), report.fill(s, o, begun)); err != nil {
		return nil, err
	}
	return report, nil
}

// fill returns the end of a restore or a recovery.
func (r *RestoreReport) fill(s *converge.State, o Options, begun time.Time) restore.Conclusion {
	return func(ctx context.Context, result restore.Result) {
		*r = RestoreReport{
			Snapshot: result.Snapshot, Revision: result.Revision, Changes: s.Changes(), Elapsed: time.Since(begun), Status: verified(ctx,
				s),
			Before: result.Before, Copy: s.Copy.Is, NewCA: result.NewCA, Moves: result.Moves, ControlPlane: result.ControlPlane,
		}
		r.Remaining = remaining(ctx, s, o) // ControlPlane tells of Kubernetes
	}
}

// remaining returns the problems that status reports after an operation, if the options ask for them.
func remaining(ctx context.Context, s *converge.State, o Options) []Finding {
	var asked Report
	if o.AskKubernetes {
		asked.askStatus(ctx, s)
	}
	return asked.Remaining
}

// AbortReport is the outcome of an AbortRestore that succeeded.
type AbortReport struct {
	// Aborted is false if no restore has stopped a member.
	Aborted bool
	Changes int
	Elapsed time.Duration
	// Status is nil unless all hosts of the inventory had a member of the old cluster, which is verified then. With
	// Options.AskKubernetes its findings are the problems that status still reports.
	Status *Status
}

// AbortRestore gives up a restore or a recovery that was interrupted before its cluster had a quorum. The old
// members get their data, programs and units back, and start again. No write is lost. It refuses if the
// new members may have served.
func AbortRestore(ctx context.Context, cluster *inventory.Cluster, o Options) (*AbortReport, error) {
	begun := time.Now()
	o = o.withDefaults()
	s, err := begin("restore", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(s, o)
	shared.UseClient(s)
	report := &AbortReport{}
	report.Aborted, err = restore.RunAbort(ctx, s, func(ctx context.Context) { report.Status = new(verified(ctx, s)) })
	if err != nil {
		return nil, err
	}
	report.Changes, report.Elapsed = s.Changes(), time.Since(begun)
	if report.Status != nil {
		report.Status.Findings = append(report.Status.Findings, remaining(ctx, s, o)...)
	}
	return report, nil
}
