package provision

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/actual"
	"muster/provision/internal/host/desired"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/operation/restore"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/switchover"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// endRestore takes the steps of an interrupted restore that the plan of an apply lists. The members are verified.
func endRestore(ctx context.Context, s *converge.State) error {
	planned := func(task plan.Task) []*engine.Host {
		return s.Only(func(h *engine.Host) bool { return len(h.Take(task)) > 0 })
	}
	if outdated := planned(plan.ForgetRestore); len(outdated) > 0 {
		err := s.Do(ctx, engine.Once("tidy", func(ctx context.Context) error {
			return s.On(outdated, func(h *engine.Host) error { return switchover.Forget(ctx, h) })
		}))
		if err != nil {
			return err
		}
	}
	if len(planned(plan.EndRestore)) == 0 {
		dropPreparations(ctx, s)
		return nil
	}
	r := &restore.Restore{State: s}
	defer shared.Tidy(ctx, s.Run, r.TidyTools)
	var restarts kube.Outcome
	return s.Do(ctx,
		engine.EachHost("look", converge.ReadFacts),
		engine.Once("resume", r.Resume),
		engine.Once("examine", r.FindPresent),
		dropCachesStep(r, new(kube.Service), &restarts),
		engine.Once("save/replaced", func(ctx context.Context) error {
			err := r.SaveReplaced(ctx)
			r.NoteWayBack() // before the hosts forget the snapshot
			return err
		}),
		engine.EachHost("tidy", r.Tidy),
		engine.Once("final check", func(context.Context) error {
			for _, text := range restarts.Left {
				s.Report(engine.Warning, kube.Step, "", text)
			}
			if !restarts.Failed {
				return nil
			}
			cause := errors.New("the restore has ended, but Kubernetes does not work yet")
			return engine.Local(hint.Add(cause, "repair and restart the components that the warnings name"))
		}),
	)
}

// dropPreparations deletes the working files of a restore that has ended before its switch. The hosts must be locked.
func dropPreparations(ctx context.Context, s *converge.State) {
	if len(s.Absent) > 0 || collector.TargetOf(s.Run).Phase().Phase != phase.Preparing {
		return
	}
	for _, h := range s.Hosts {
		if _, err := h.Remote.Run(ctx, switchover.RemoveWorking(h)); err != nil {
			h.Warn(fmt.Sprintf("the working files of an interrupted restore cannot be deleted: %v", err))
		} else if h.Facts.WorkingBytes > 0 {
			h.Note("deleted the working files of an interrupted restore")
		}
	}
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
	report.Aborted, err = runAbort(ctx, s, func(ctx context.Context) { report.Status = new(verified(ctx, s)) })
	if err != nil {
		return nil, err
	}
	report.Changes, report.Elapsed = s.Changes(), time.Since(begun)
	if report.Status != nil {
		report.Status.Findings = append(report.Status.Findings, remaining(ctx, s, o)...)
	}
	return report, nil
}

// runAbort takes the steps of restore --abort. aborted is false if no restore has stopped a member.
// It calls verified if the old cluster is whole and healthy again.
func runAbort(ctx context.Context, s *converge.State, verified func(context.Context)) (aborted bool, err error) {
	a := &restore.Abort{State: s}
	err = s.Do(ctx,
		engine.EachHostOr("connect", engine.Connect, func(_ context.Context, failed engine.Errors) error { return leaveOutSome(s, failed) }),
		engine.Once("lock", s.Lock),
		engine.EachHost("facts", converge.ReadFactsAndTimeDisk),
		engine.Once("preflight", func(ctx context.Context) error {
			seen := s.Observer.ReadCluster(ctx, converge.ReadOptions{HasFacts: true, SkipDataSources: true})
			if err := s.Checks.CheckHosts(seen); err != nil {
				return err
			}
			err := a.Find(ctx)
			aborted = a.Found
			return err
		}),
		engine.When(func() bool { return aborted },
			engine.Once("stop", a.StopNew),
			engine.Once("note/abort", a.Note),
			engine.Once("give back", a.GiveBack),
			engine.EachHost("start", a.Start),
			engine.Once("tidy", a.Forget),
			engine.Once("ready", func(ctx context.Context) error { return awaitOld(ctx, s, a.Begun, verified) }),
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
		err = shared.LiftSeal(ctx, s)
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
