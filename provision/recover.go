package provision

import (
	"cmp"
	"context"
	"errors"
	"time"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/engine"
	"muster/provision/internal/operation/recovery"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/step/preflight"
	"muster/provision/inventory"
)

// RecoverOptions say how a cluster is rebuilt.
type RecoverOptions struct {
	// From is the host whose copy is used; empty for the most complete one.
	From string
	// BumpRevision, AboveKnown and NewCA are as in RestoreOptions.
	BumpRevision int64
	AboveKnown   bool
	NewCA        bool
	// Copy is as in RestoreOptions, for hosts that are clones.
	Copy bool
	// Confirm is shown what was found and says whether to go on.
	Confirm func(recovery.Choice) (bool, error)
}

// Recover rebuilds a cluster that has lost its quorum for good, on all hosts of the inventory,
// from the most complete copy that one of them has. All copies are kept. A run that was
// interrupted can be repeated.
func Recover(ctx context.Context, cluster *inventory.Cluster, o Options, how RecoverOptions) (*RestoreReport, error) {
	begun := time.Now()
	o = o.withDefaults()
	ctx = metered(ctx, o)
	s, err := begin("recover", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(s, o)
	shared.UseClient(s)
	return rebuild(ctx, begun, o, how, &recovery.Recovery{State: s, From: how.From})
}

// rebuild stops the members, and restores the most complete data that they have.
func rebuild(ctx context.Context, begun time.Time, o Options, how RecoverOptions, r *recovery.Recovery) (_ *RestoreReport, err error) {
	s, cluster, operation := r.State, r.Cluster, r.Operation
	var stopped shared.StoppedMembers
	if err := saveCopy(ctx, o, how, r, &stopped); errors.Is(err, ErrDeclined) {
		return nil, ErrDeclined
	} else if err != nil {
		failure := shared.WithJournals(ctx, s.Run, err)
		if f := new(Failure); errors.As(failure, &f) {
			f.Operation = operation
		}
		stopped.StartAgain(ctx, s)
		return nil, failure
	}
	agreed := func(restore.Loss) (bool, error) { return true, nil }
	next := RestoreOptions{File: r.File, BumpRevision: how.BumpRevision, AboveKnown: how.AboveKnown, NewCA: how.NewCA, Confirm: agreed}
	next.Copy = how.Copy
	if r.Resumed {
		next.BumpRevision, next.AboveKnown = r.Bump, false
	}
	s.Operation, s.Observer.Readings, s.Observer.Findings = "restore", nil, nil // the members have stopped since
	restoring := &restore.Restore{State: s, Recovers: true, ChangesServer: r.ChangesServer, Before: r.Other}
	restoring.SetPast(r.Past)
	defer restoring.RemoveScratch()
	var report *RestoreReport
	read := func(ctx context.Context) error { return readSource(ctx, cluster, o, next, restoring) }
	if err = s.Do(ctx, engine.Once("resume", read)); err == nil {
		report, err = runRestore(ctx, begun, o, next, restoring)
	}
	if err != nil {
		stopped.StartAgain(ctx, s)
	}
	return report, err
}

// saveCopy stops the members, and makes a snapshot of the most complete data.
func saveCopy(ctx context.Context, o Options, how RecoverOptions, r *recovery.Recovery, stopped *shared.StoppedMembers) (err error) {
	lock, examine := shared.LockSteps(r.State), engine.Once("quorum", r.RefuseQuorum)
	if r.ChangesServer { // apply has locked the hosts
		lock, examine = nil, engine.Once("preflight", r.PrepareChange)
	}
	err = r.Do(ctx, append(lock,
		engine.EachHost("facts", converge.ReadFactsAndTimeDisk),
		engine.Once("resume", func(ctx context.Context) error {
			if err := preflight.Outdated(r.Run, r.PKI); err != nil {
				return err
			}
			if _, err := shared.CheckReleases(ctx, r.State, o.guards(r.Cluster)); err != nil {
				return err
			}
			return r.Resume(ctx)
		}),
	)...)
	if err != nil || r.Resumed {
		return err
	}
	defer shared.Tidy(ctx, r.State, r.Tidy) // also when the operator declines or is interrupted
	err = r.Do(ctx,
		examine,
		engine.Once("preflight", (&restore.Restore{State: r.State, CAKeyLost: how.NewCA}).CheckCAKey),
		engine.Once("permit", func(ctx context.Context) error {
			if r.ChangesServer {
				return nil
			}
			if err := r.Servers.FindPrograms(ctx); err != nil {
				return err
			}
			return cmp.Or(shared.ForeseeOtherServer(ctx, r.State), shared.ForeseeRetention(ctx, r.State, o.guards(r.Cluster)))
		}),
		engine.EachHost("inspect", r.Inspect),
		engine.Once("confirm", r.Choose(how.Confirm)),
	)
	if err != nil {
		return err
	}
	r.Operation = "restore" // so its hooks run before the members stop
	stopped.Hosts = r.Only(func(h *engine.Host) bool { return h.Facts.MemberRuns() })
	stopped.Served = r.Observer.Readings.Serves()
	err = r.Do(ctx, engine.Once("stop", r.Stop))
	if r.File != "" && !r.ChangesServer { // Stop has saved data that was only in memory, and those members cannot start again
		stopped.Hosts = nil
	}
	if err != nil {
		return err
	}
	return r.Do(ctx, engine.Once("save", r.Save))
}
