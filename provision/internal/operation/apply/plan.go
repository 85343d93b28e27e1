package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"muster/pki"
	"muster/provision/hint"
	"muster/provision/internal/cluster/converge"
	"muster/provision/internal/cluster/shared"
	"muster/provision/internal/collector"
	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
	"muster/provision/internal/step/preflight"
	"muster/provision/plan"
)

// planSteps determine what is to be done on hosts whose state is known. They change nothing.
func planSteps(o Options, s *converge.State) engine.Step {
	var seen *collector.Result
	var installed map[string]string
	return engine.Group(
		engine.Once("survey", func(ctx context.Context) error {
			s.Members.Former = nil
			seen = shared.FindCauses(ctx, s)
			moves := len(s.Replaces) == 0 && seen.Original.Present() && seen.Original.OrZero().Moves
			if o.NewCluster && (moves || wasVerified(s, seen)) {
				return engine.Local(hint.Add(fmt.Errorf("%w: cluster %s exists", ErrNotNew, s.Cluster.Name),
					"omit the flag, which would later let an empty cluster take the place of this one"))
			}
			if moves {
				return surveyMove(ctx, s, seen)
			}
			if err := shared.RefuseOtherCluster(s); err != nil {
				return withFindingFix(s, err)
			}
			return withFindingFix(s, s.Surveyor.SurveyFit(ctx))
		}),
		engine.Once("preflight", func(ctx context.Context) (err error) {
			if err := s.Checks.Preflight(ctx); err != nil {
				return withFindingFix(s, err)
			}
			if installed, err = shared.CheckReleases(ctx, s, o.Guards); err != nil {
				return err
			}
			return checkBackupOwner(ctx, s, seen)
		}),
		engine.Once("history", func(context.Context) error { return refuseExisted(o, s, seen) }),
		engine.Once("plan", func(ctx context.Context) error {
			err := s.Planner.MakePlan(ctx)
			if errors.As(err, new(*preflight.Error)) { // only the unfit hosts need changes
				return engine.Errors{{Step: "preflight", Err: withFindingFix(s, err)}}
			}
			if err == nil {
				err = shared.ForeseeRetention(ctx, s, o.Guards)
				s.Approval.Plan.Overview, s.Approval.Plan.Risks = overview(ctx, s, installed), s.Risks.OfPlan()
			}
			return err
		}),
	)
}

// Plan takes the steps of muster plan. If hosts were left out, the plan for the others comes with the error.
func Plan(ctx context.Context, s *converge.State, o Options) (*plan.Plan, error) {
	var toClear []*engine.Host
	err := s.Do(ctx,
		shared.ConnectStep(s),
		shared.ReadSteps(s, "look", converge.ReadFacts),
		engine.Call(func(ctx context.Context) { toClear = unformed(ctx, s) }),
		engine.When(func() bool { return len(toClear) == 0 },
			planSteps(o, s),
			// An old checkout must not pass for an ordinary change.
			engine.When(func() bool { return s.Migration.ServerChange != nil }, engine.Once("permit", s.Migration.PermitServerChange)),
		),
	)
	if err != nil {
		return nil, shared.WithJournals(ctx, s.Run, err)
	}
	if len(toClear) > 0 {
		return planClearing(s, toClear), nil
	}
	if f, sick := s.Observer.Findings.Having(diagnosis.Unexplained).First(); sick {
		s.Report(engine.Warning, "plan", "", f.Where+": "+f.What+"; "+f.Remedy)
	}
	return s.Approval.Plan, shared.Incomplete(ctx, s)
}

// withFindingFix gives a refusal the fix that status names.
func withFindingFix(s *converge.State, err error) error {
	f, found := s.Observer.Findings.Before(diagnosis.Verb(s.Operation), len(s.Replaces) > 0)
	if err == nil || !found || shared.NeverInstalled(s) || errors.Is(err, pki.ErrOutdated) {
		return err
	}
	var refused *preflight.Error
	if errors.As(err, &refused) && slices.ContainsFunc(refused.Problems, func(p preflight.Problem) bool { return p.Host == f.Where }) {
		return hint.Add(err, f.Remedy)
	}
	return hint.Add(err, f.Where+": "+f.What+"; "+f.Remedy)
}
