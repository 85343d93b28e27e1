package provision

import (
	"context"

	"muster/provision/converge"
	"muster/provision/engine"
	"muster/provision/inventory"
	"muster/provision/plan"
)

// planSteps determine what is to be done on hosts whose state is known. They change nothing.
func planSteps(o Options, s *converge.State) []engine.Step {
	return []engine.Step{
		engine.Together("survey", func(ctx context.Context) error {
			findCauses(ctx, s)
			return s.Survey(ctx)
		}),
		engine.Together("preflight", s.Preflight),
		engine.Together("history", refuseExisted(o, s)),
		engine.Together("plan", s.MakePlan),
	}
}

// Plan says what Apply would do. It only reads: on the hosts no file is made,
// not even for a moment, and nothing is locked; on the workstation no
// certificate is made. The ports of new members are opened for a moment, to try
// them. The error of a plan that began is a *Failure.
func Plan(ctx context.Context, cluster *inventory.Cluster, o Options) (*plan.Plan, error) {
	o = o.withDefaults()
	s, err := begin("plan", cluster, o)
	if err != nil {
		return nil, err
	}
	defer finish(s, o)
	look, _ := apiServerSteps(s)
	steps := append([]engine.Step{connectStep(s), engine.EachHost("look", converge.Look)}, look...)
	if err := s.Do(ctx, append(steps, planSteps(o, s)...)...); err != nil {
		return nil, diagnose(ctx, s.Run, err)
	}
	return s.Plan, nil
}
