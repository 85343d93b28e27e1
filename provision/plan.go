package provision

import (
	"context"
	"errors"

	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/preflight"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// planSteps determine what is to be done on hosts whose state is known. They change nothing.
func planSteps(o Options, s *converge.State) []engine.Step {
	var seen *collector.Result
	var installed map[string]string
	return []engine.Step{
		engine.Together("survey", func(ctx context.Context) error {
			s.Members.Former = nil
			if seen = findCauses(ctx, s); !o.NewCluster && len(s.Replaces) == 0 && seen.Original != nil && seen.Original.Moves {
				return surveyMove(ctx, s, seen)
			}
			if err := refuseOtherCluster(s); err != nil {
				return withFindingFix(s, err)
			}
			return withFindingFix(s, s.SurveyFit(ctx))
		}),
		engine.Together("preflight", func(ctx context.Context) (err error) {
			if err := s.Preflight(ctx); err != nil {
				return withFindingFix(s, err)
			}
			if installed, err = checkReleases(ctx, s, o); err != nil {
				return err
			}
			return checkBackupOwner(ctx, s, seen)
		}),
		engine.Together("history", func(context.Context) error { return refuseExisted(o, s, seen) }),
		engine.Together("plan", func(ctx context.Context) error {
			err := s.MakePlan(ctx)
			if errors.As(err, new(*preflight.Error)) { // only the unfit hosts need changes
				return engine.Errors{{Step: "preflight", Err: withFindingFix(s, err)}}
			}
			if err == nil {
				s.Plan.Overview = overview(ctx, s, installed)
			}
			return err
		}),
	}
}

// Plan says what Apply would do. It only reads: nothing is locked, and no file or certificate is
// made. Only the data of a cluster that must be rebuilt is read from a temporary copy.
// A temporary copy of musterctl opens the ports of new members for a moment, to try
// them. The error of a plan that began is a *Failure. If hosts were left out, the plan for the
// others comes with it.
func Plan(ctx context.Context, cluster *inventory.Cluster, o Options) (*plan.Plan, error) {
	o = o.withDefaults()
	s, err := begin("plan", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(s, o)
	steps := append([]engine.Step{connectStep(s)}, readSteps(s, "look", converge.Look)...)
	if err := s.Do(ctx, steps...); err != nil {
		return nil, withJournals(ctx, s.Run, err)
	}
	if hosts := unformed(ctx, s); len(hosts) > 0 {
		return planClearing(s, hosts), nil
	}
	if err := s.Do(ctx, planSteps(o, s)...); err != nil {
		return nil, withJournals(ctx, s.Run, err)
	}
	if s.ServerChange != nil { // an old checkout must not pass for an ordinary change
		if err := s.Do(ctx, engine.Together("permit", s.PermitServerChange)); err != nil {
			return nil, withJournals(ctx, s.Run, err)
		}
	}
	if f, sick := s.Findings.Having(diagnosis.Unexplained).First(); sick {
		s.Report(engine.Warning, "plan", "", f.Where+": "+f.What+"; "+f.Remedy)
	}
	return s.Plan, incomplete(ctx, s)
}
