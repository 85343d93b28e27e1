package provision

import (
	"context"
	"errors"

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
	o = o.withDefaults()
	r, err := saveCopy(ctx, cluster, o, how)
	if err != nil {
		return nil, err
	}
	next := RestoreOptions{File: r.File, BumpRevision: how.BumpRevision, AboveKnown: how.AboveKnown, NewCA: how.NewCA, Confirm: func(restore.Loss) (bool, error) { return true, nil }}
	if r.Resumed {
		next.BumpRevision, next.AboveKnown = r.Bump, false
	}
	restoring := &restore.Restore{Recovers: true, Before: r.Other}
	restoring.SetPast(r.Past)
	return runRestore(ctx, cluster, o, next, restoring)
}

func saveCopy(ctx context.Context, cluster *inventory.Cluster, o Options, how RecoverOptions) (*recovery.Recovery, error) {
	s, err := begin("recover", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(s, o)
	useClient(s)
	r := &recovery.Recovery{State: s, From: how.From}
	err = r.Do(ctx,
		engine.EachHost("connect", connectAll),
		engine.Together("lock", r.Lock),
		engine.EachHost("facts", converge.GatherFacts),
		engine.Together("resume", func(ctx context.Context) error {
			if err := preflight.Outdated(s.Run, s.PKI); err != nil {
				return err
			}
			if err := checkReleases(ctx, s, o); err != nil {
				return err
			}
			return r.Resume(ctx)
		}),
	)
	if err == nil && !r.Resumed {
		err = r.DoWithin(ctx,
			engine.Together("quorum", r.RefuseQuorum),
			engine.Together("preflight", (&restore.Restore{State: s, CAKeyLost: how.NewCA}).CheckCAKey),
			engine.EachHost("inspect", r.Inspect),
			engine.Together("confirm", r.Choose(how.Confirm)),
			engine.Together("stop", r.Stop),
			engine.Together("save", r.Save),
		)
		// Also when the operator declines or is interrupted.
		tidying, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookTimeout)
		defer cancel()
		if failed := r.DoWithin(tidying, engine.EachHost("tidy", r.Tidy)); err == nil {
			err = failed
		}
	}
	if errors.Is(err, ErrDeclined) {
		return nil, ErrDeclined
	}
	if err != nil {
		return nil, withJournals(ctx, r.Run, err)
	}
	return r, nil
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
