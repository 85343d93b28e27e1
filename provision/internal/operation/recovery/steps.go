package recovery

import (
	"cmp"
	"context"
	"errors"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/engine"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/step/preflight"
)

// steps stop the members, make a snapshot of the most complete data that they have, and restore it.
func (b *rebuild) steps() []engine.Step {
	s, r := b.s, b.recovery
	return []engine.Step{
		engine.If(!r.ChangesServer, shared.LockSteps(s.Run)), // otherwise apply has locked the hosts
		engine.EachHost("facts", converge.ReadFactsAndTimeDisk),
		engine.Once("resume", b.resume),
		// The tools are removed also when the operator declines or is interrupted.
		engine.When(func() bool { return !r.Resumed }, shared.WithTidy(s.Run, r.Tidy,
			engine.If(!r.ChangesServer, engine.Once("quorum", r.RefuseQuorum)),
			engine.If(r.ChangesServer, engine.Once("preflight", r.PrepareChange)),
			engine.Once("preflight", restore.New(s, &restore.Snapshot{}, restore.Request{CAKeyLost: b.how.NewCA}).CheckCAKey),
			engine.Once("permit", b.foresee),
			engine.EachHost("inspect", r.Inspect),
			engine.Once("confirm", r.Choose(b.how.Confirm)),
			engine.Call(b.beginRestore),
			engine.Once("stop", b.stop),
			engine.Once("save", r.Save),
		)),
		engine.Silent(b.restore),
	}
}

// Run takes the steps of recover.
func Run(ctx context.Context, s *converge.State, how Options, guards shared.Guards, conclude restore.Conclusion) error {
	b := &rebuild{s: s, recovery: newRecovery(s), how: how, guards: guards, conclude: conclude}
	b.recovery.From = how.From
	return b.run(ctx)
}

// Migrate is a recovery on locked hosts that only gives the cluster the server of the inventory, and loses no write.
func Migrate(ctx context.Context, s *converge.State, guards shared.Guards, conclude restore.Conclusion) error {
	how := Options{Confirm: hasAllWrites}
	b := &rebuild{s: s, recovery: newRecovery(s), how: how, guards: guards, conclude: conclude}
	b.recovery.ChangesServer = true
	return b.run(ctx)
}

// rebuild is one run of a recovery.
type rebuild struct {
	s        *converge.State
	recovery *Recovery
	how      Options
	guards   shared.Guards
	conclude restore.Conclusion

	stopped   shared.StoppedMembers
	restoring *restore.Restore // nil until the snapshot is saved
}

// run starts the members again after a failure.
func (b *rebuild) run(ctx context.Context) error {
	operation := b.s.Operation
	err := b.s.Do(ctx, b.steps()...)
	switch {
	case b.restoring != nil: // the restore has asked the hosts about its failure
		defer b.restoring.Snapshot.RemoveScratch()
	case errors.Is(err, engine.ErrDeclined):
		return engine.ErrDeclined
	default:
		err = b.s.Explain(ctx, operation, err)
	}
	if err != nil {
		b.stopped.StartAgain(ctx, b.s.Members)
	}
	return err
}

func (b *rebuild) resume(ctx context.Context) error {
	if err := preflight.Outdated(b.s.Run, b.s.PKI); err != nil {
		return err
	}
	if _, err := shared.CheckReleases(ctx, b.s, b.guards); err != nil {
		return err
	}
	return b.recovery.Resume(ctx)
}

func (b *rebuild) foresee(ctx context.Context) error {
	if b.recovery.ChangesServer {
		return nil
	}
	if err := b.s.Servers.FindPrograms(ctx); err != nil {
		return err
	}
	return cmp.Or(shared.ForeseeOtherServer(ctx, b.s), shared.ForeseeRetention(ctx, b.s, b.guards))
}

func (b *rebuild) beginRestore(context.Context) {
	b.s.Operation = "restore" // so its hooks run before the members stop
	b.stopped.Hosts = b.s.Only(func(h *engine.Host) bool { return h.Facts.MemberRuns() })
	b.stopped.Served = b.s.Observer.Readings.Serves()
}

func (b *rebuild) stop(ctx context.Context) error {
	r := b.recovery
	err := r.Stop(ctx)
	if r.File != "" && !r.ChangesServer { // Stop has saved data that was only in memory, and those members cannot start again
		b.stopped.Hosts = nil
	}
	return err
}

// restore takes the steps of a restore with the snapshot that was saved.
func (b *rebuild) restore(ctx context.Context) error {
	s, r := b.s, b.recovery
	next := restore.Options{
		File: r.File, BumpRevision: b.how.BumpRevision, AboveKnown: b.how.AboveKnown, NewCA: b.how.NewCA, Copy: b.how.Copy,
		Confirm: func(restore.Loss) (bool, error) { return true, nil },
	}
	if r.Resumed {
		next.BumpRevision, next.AboveKnown = r.Bump, false
	}
	s.Operation = "restore"
	s.Observer.Readings, s.Observer.Findings = nil, nil // the members have stopped since
	b.restoring = restore.New(s, &restore.Snapshot{}, restore.Request{
		Recovers: true, ChangesServer: r.ChangesServer, MakesCopy: next.Copy, CAKeyLost: next.NewCA, Before: r.Other, Past: r.Past,
	})
	read := func(ctx context.Context) error {
		return restore.ReadSource(ctx, s.Cluster, s.Log, next, b.restoring.Snapshot)
	}
	if err := s.Do(ctx, engine.Once("resume", read)); err != nil {
		return err
	}
	return restore.Run(ctx, b.restoring, next, b.guards, b.conclude)
}

// Options are as in provision.RecoverOptions.
type Options struct {
	From         string
	BumpRevision int64
	AboveKnown   bool
	NewCA        bool
	Copy         bool
	Confirm      func(Choice) (bool, error)
}
