package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/hostdata"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/host/supervisor"
	"muster/provision/internal/step/datasource"
	"muster/provision/internal/step/install"
	"muster/provision/internal/step/service"
	"muster/provision/internal/step/switchover"
	"muster/provision/internal/workstation"
	"muster/provision/remote"
)

// RunAbort takes the steps of restore --abort. aborted is false if no restore has stopped a member.
// It calls verified if the old cluster is whole and healthy again.
func RunAbort(ctx context.Context, s *converge.State, verified func(context.Context)) (aborted bool, err error) {
	a := newAbort(s)
	err = s.Do(ctx,
		engine.EachHostOr("connect", engine.Connect,
			func(_ context.Context, failed engine.Errors) error { return leaveOutSome(s, failed) }),
		engine.Once("lock", s.Lock),
		engine.EachHost("facts", converge.ReadFactsAndTimeDisk),
		engine.Once("preflight", func(ctx context.Context) error {
			seen := s.Observer.ReadCluster(ctx, converge.ReadOptions{HasFacts: true, SkipDataSources: true})
			if err := s.Checks.CheckHosts(seen); err != nil {
				return err
			}
			err := a.find(ctx)
			aborted = a.found
			return err
		}),
		engine.When(func() bool { return aborted },
			engine.Once("stop", a.stopNew),
			engine.Once("note/abort", a.note),
			engine.Once("give back", a.giveAllBack),
			engine.EachHost("start", a.start),
			engine.Once("tidy", a.forget),
			engine.Once("ready", func(ctx context.Context) error { return awaitOld(ctx, s, a.begun, verified) }),
		),
	)
	return aborted, shared.WithJournals(ctx, s.Run, err)
}

// leaveOutSome goes on without the hosts that cannot be reached, unless that is all of them.
func leaveOutSome(s *converge.State, failed engine.Errors) error {
	if len(failed) == len(s.Hosts) || errors.Is(failed, engine.ErrLocal) {
		return failed
	}
	for _, e := range failed {
		s.LeaveOut(s.Only(func(h *engine.Host) bool { return h.Name == e.Host })[0], fmt.Sprintf("this host is left out: %v", e.Err))
	}
	return nil
}

// abort holds the steps of RunAbort. Each can be repeated.
type abort struct {
	*engine.Run
	ledger *converge.Ledger

	// found reports that a restore has stopped members. begun is its record; zero if it has not come to write one.
	found bool
	begun actual.Restoring
}

func newAbort(s *converge.State) *abort {
	return &abort{Run: s.Run, ledger: s.Ledger}
}

// find refuses if the new members may have acknowledged a write.
func (a *abort) find(context.Context) error {
	switch state := collector.TargetOf(a.Run).Phase(); {
	case state.Phase == phase.Preparing: // the members stop before the record is written
		a.found = slices.ContainsFunc(a.Hosts, isStopped)
	case state.Operation != phase.Restore:
	case state.CanAbort:
		a.found, a.begun = true, state.Record
	case state.Phase == phase.Switched:
		cause := errors.New("the restore has started the new cluster, which may have taken writes, so it cannot be given up")
		return engine.Local(hint.Add(cause, "run muster apply, which ends the restore and prints the command that returns to the replaced state"))
	default:
		cause := errors.New("too few hosts show that the new cluster has never served, so the restore cannot be given up")
		return engine.Local(hint.Add(cause, "bring the missing hosts back, or run muster restore, which saves the replaced state"))
	}
	return nil
}

func isStopped(h *engine.Host) bool {
	return h.Facts.Data == actual.DataFilled && h.Facts.Unit.Loaded && !h.Facts.MemberRuns()
}

// stopNew stops the new members, and decides again. Those that were starting may have got a quorum since find.
func (a *abort) stopNew(ctx context.Context) error {
	state := collector.TargetOf(a.Run).Phase()
	running := a.Only(func(h *engine.Host) bool {
		return state.HasNoHistory(h.Facts) && a.takesPart(h) && h.Facts.MemberRuns()
	})
	if len(running) == 0 || a.begun.Aborting {
		return nil
	}
	if err := a.On(running, func(h *engine.Host) error { return service.Stop(ctx, h) }); err != nil {
		return err
	}
	if err := a.On(a.Hosts, func(h *engine.Host) error { return converge.ReadFactsAndTimeDisk(ctx, h) }); err != nil {
		return err
	}
	refusal := a.find(ctx)
	if refusal == nil {
		return nil
	}
	return cmp.Or(a.On(running, func(h *engine.Host) error { return service.Start(ctx, h) }), refusal)
}

func (a *abort) takesPart(h *engine.Host) bool {
	return h.Facts.Restoring.Snapshot != "" && !collector.TargetOf(a.Run).Phase().IsOutdated(h.Facts)
}

// note records the decision on all hosts before the first one gets its data back. Otherwise a later run would
// take the old data for that of the snapshot.
func (a *abort) note(ctx context.Context) error {
	return a.On(a.Only(a.takesPart), func(h *engine.Host) error {
		state := h.Facts.Restoring
		state.Aborting = true
		return h.Change(ctx, "recorded that the restore is given up", func(ctx context.Context) error { return switchover.Record(ctx, h, state) })
	})
}

// giveAllBack returns their data, programs, units and records to the old members.
func (a *abort) giveAllBack(ctx context.Context) error {
	return a.On(a.Only(a.takesPart), func(h *engine.Host) error {
		if err := giveBack(ctx, h); err != nil {
			return err
		}
		if err := converge.ReadFactsAndTimeDisk(ctx, h); err != nil {
			return err
		}
		switch {
		case h.Facts.EtcdData && h.Server.Binary == "":
			h.Warn("the old member is an etcd: write its server.binary into the inventory again")
		case h.Facts.MemberFile != "" && h.Server.Binary != "":
			h.Warn("the old member is a musterd: if server.binary is an etcd, delete it from the inventory again")
		}
		return nil
	})
}

func giveBack(ctx context.Context, h *engine.Host) error {
	// With its IDs the record is that of the old member, which may serve again after a reboot.
	back, dir := phase.Back(h.Facts.Restoring), h.Want.Member.DataDir
	if h.Facts.Record.ClusterID == "" {
		if err := service.Stop(ctx, h); err != nil {
			return err
		}
	}
	// The new data has only what the snapshot has, so it becomes a working file again.
	drop := remote.Command{Label: "remove the new data", Script: `rm -rf -- "$@"`}
	drop.Args = []string{dir + hostdata.UnpackedSuffix, path.Join(dir, path.Base(datasource.BuiltDir(h))), h.Want.Paths.Environment}
	move, sentence := hostdata.MoveBack(dir, back, datasource.BuiltDir(h)), "moved the old data back to "+dir
	if back == "" {
		move, sentence = hostdata.Move(dir, datasource.BuiltDir(h)), "removed the new data from "+dir
	}
	// The guard keeps the member from starting in between, with the files of one member and the data of the other.
	guard := h.Want.Paths.Guard
	commands := []remote.Command{hostdata.CloseGuard(dir, guard), drop, move, switchover.BringBack(h), hostdata.SetGuard(dir, guard)}
	return h.Change(ctx, sentence, func(ctx context.Context) error {
		_, err := h.Remote.RunAll(ctx, commands)
		return err
	})
}

// start starts the members that have their data.
func (a *abort) start(ctx context.Context, h *engine.Host) error {
	if h.Facts.Data != actual.DataFilled || h.Facts.MemberRuns() {
		return nil
	}
	return service.Start(ctx, h)
}

// forgetNewMachine leaves a host without a unit and a record. With them it would pass for one that is about to
// join, and not for the successor of a lost member.
func forgetNewMachine(ctx context.Context, h *engine.Host) error {
	err := h.ChangeByScript(ctx, "removed the unit and "+h.Want.Paths.Record, remote.Command{
		Label: "remove " + h.Unit().Title(), Functions: supervisor.Functions(h.Want),
		Script: `unit_disable 2>/dev/null; rm -rf -- "$@" && unit_reload`,
		Args:   []string{h.Unit().Path, h.Want.Paths.Guard, h.Want.Paths.Record},
	})
	if err == nil {
		h.MarkRecord(actual.Record{})
	}
	return err
}

// forget ends the restore on the hosts and in the ledger.
func (a *abort) forget(ctx context.Context) error {
	if a.begun == (actual.Restoring{}) {
		return a.forgetPreparations(ctx)
	}
	begun := a.Only(a.takesPart)
	err := a.On(begun, func(h *engine.Host) error {
		record := h.Facts.Record
		if record.ClusterID == "" && phase.Back(h.Facts.Restoring) == "" {
			return forgetNewMachine(ctx, h)
		}
		record.Aborted = phase.Identity(a.begun)
		return install.Record(ctx, h, record, fmt.Sprintf("recorded the end of the restore in %s", h.Want.Paths.Record))
	})
	if err != nil {
		return err
	}
	a.ledger.Update(func(e *workstation.Ledger) {
		if slices.Contains(strings.Split(a.begun.Replaces, ","), e.ClusterID) {
			e.Resume()
		}
	})
	return a.On(begun, func(h *engine.Host) error { return switchover.Forget(ctx, h) })
}

func (a *abort) forgetPreparations(ctx context.Context) error {
	a.ledger.Update((*workstation.Ledger).Resume)
	return a.On(a.Hosts, func(h *engine.Host) error {
		return h.ChangeByScript(ctx, "deleted the working files of the restore", switchover.RemoveWorking(h))
	})
}

// awaitOld verifies the old cluster if it is whole. It may have been broken before the restore, which status explains.
func awaitOld(ctx context.Context, s *converge.State, begun actual.Restoring, verified func(context.Context)) error {
	hasNoMember := func(h *engine.Host) bool {
		return h.Facts.Data != actual.DataFilled || h.Serving.PeerURL != h.Want.Member.PeerURL
	}
	// A recovery has stopped the members before it looked.
	hadNoQuorum := !begun.Served && !begun.Recovers && begun.Snapshot != ""
	if hadNoQuorum || len(s.Absent) > 0 || slices.ContainsFunc(s.Hosts, hasNoMember) {
		return nil
	}
	mayBeSealed := begun.Recovers || begun == actual.Restoring{} // without a record it may have been a recovery
	s.Members.Ready.Blocked = mayBeSealed
	err := s.Members.AwaitReady(ctx)
	if err == nil && mayBeSealed {
		err = shared.LiftSeal(ctx, s.Members)
	}
	if err == nil {
		err = s.Verifier.Verify(ctx)
	}
	if err != nil {
		cause := fmt.Errorf("the restore is given up and the old data is back, but the old cluster is not healthy: %w", err)
		return hint.Add(cause, "run muster status")
	}
	s.Desired.Bundle, _, _ = s.PKI.Examine(desired.Certificates(s.Cluster)) // only for the dates in the report
	verified(ctx)
	return nil
}
