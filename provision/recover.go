package provision

import (
	"context"
	"errors"
	"time"

	"muster/provision/converge"
	"muster/provision/engine"
	"muster/provision/hint"
	"muster/provision/inventory"
	"muster/provision/preflight"
	"muster/provision/recovery"
	"muster/provision/restore"
)

// RecoverOptions say how a cluster is rebuilt.
type RecoverOptions struct {
	// From is the host whose copy is used; empty for the most complete one.
	From string
	// BumpRevision, AboveKnown and NewCA are as in RestoreOptions.
	BumpRevision int64
	AboveKnown   bool
	NewCA        bool
	// Confirm is shown what was found and says whether to go on.
	Confirm func(recovery.Find) (bool, error)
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
	useClient(s)
	r := &recovery.Recovery{State: s, From: how.From}
	if err := saveCopy(ctx, o, how, r); errors.Is(err, ErrDeclined) {
		return nil, ErrDeclined
	} else if err != nil {
		failure := withJournals(ctx, s.Run, err)
		if f := new(Failure); errors.As(failure, &f) {
			f.Operation = "recover"
		}
		r.StartAgain(ctx)
		return nil, failure
	}
	agreed := func(restore.Loss) (bool, error) { return true, nil }
	next := RestoreOptions{File: r.File, BumpRevision: how.BumpRevision, AboveKnown: how.AboveKnown, NewCA: how.NewCA, Confirm: agreed}
	if r.Resumed {
		next.BumpRevision, next.AboveKnown = r.Bump, false
	}
	s.Operation, s.Seen, s.Findings = "restore", nil, nil // the members have stopped since
	restoring := &restore.Restore{State: s, Recovers: true, Before: r.Other}
	restoring.SetPast(r.Past)
	defer restoring.RemoveScratch()
	var report *RestoreReport
	read := func(ctx context.Context) error { return readSource(ctx, cluster, o, next, restoring) }
	if err = s.Do(ctx, engine.Together("resume", read)); err == nil {
		report, err = runRestore(ctx, begun, o, next, restoring)
	}
	if err != nil {
		r.StartAgain(ctx)
	}
	return report, err
}

// saveCopy stops the members, and makes a snapshot of the most complete data.
func saveCopy(ctx context.Context, o Options, how RecoverOptions, r *recovery.Recovery) (err error) {
	err = r.Do(ctx, append(lockSteps(r.State),
		engine.EachHost("facts", converge.GatherFacts),
		engine.Together("resume", func(ctx context.Context) error {
			if err := preflight.Outdated(r.Run, r.PKI); err != nil {
				return err
			}
			if err := checkReleases(ctx, r.State, o); err != nil {
				return err
			}
			return r.Resume(ctx)
		}),
	)...)
	if err != nil || r.Resumed {
		return err
	}
	defer tidy(ctx, r.State, r.Tidy) // also when the operator declines or is interrupted
	err = r.Do(ctx,
		engine.Together("quorum", r.RefuseQuorum),
		engine.Together("preflight", (&restore.Restore{State: r.State, CAKeyLost: how.NewCA}).CheckCAKey),
		engine.EachHost("inspect", r.Inspect),
		engine.Together("confirm", r.Choose(how.Confirm)),
	)
	if err != nil {
		return err
	}
	r.Operation = "restore" // so its hooks run before the members stop
	return r.Do(ctx, engine.Together("stop", r.Stop), engine.Together("save", r.Save))
}

// connectAll is engine.Connect for an operation that rebuilds the cluster on every host.
func connectAll(ctx context.Context, h *engine.Host) error {
	err := engine.Connect(ctx, h)
	if err == nil {
		return nil
	}
	lost := "if this machine is lost, enter a new one in the inventory, or remove it from there"
	if fix := hint.Of(err); fix != "" {
		lost = fix + "; " + lost
	}
	return hint.Add(err, lost)
}
