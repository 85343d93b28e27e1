package restore

import (
	"context"
	"errors"
	"fmt"

	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/collector"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/phase"
	"muster/provision/internal/step/kube"
	"muster/provision/internal/step/switchover"
	"muster/provision/plan"
)

// End takes the steps of an interrupted restore that the plan of an apply lists. The members are verified.
func End(ctx context.Context, s *converge.State) error {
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
	r := New(s, &Snapshot{}, Request{})
	defer shared.Tidy(ctx, s.Run, r.Switch.TidyTools)
	var restarts kube.Outcome
	return s.Do(ctx,
		engine.EachHost("look", converge.ReadFacts),
		engine.Once("resume", r.resumer.resume),
		engine.Once("examine", r.replaced.findPresent),
		dropCachesStep(r, new(kube.Service), &restarts),
		engine.Once("save/replaced", func(ctx context.Context) error {
			err := r.rollback.saveReplaced(ctx)
			r.rollback.noteReplaced() // before the hosts forget the snapshot
			return err
		}),
		engine.EachHost("tidy", r.Switch.Tidy),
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
