package converge

import (
	"context"
	"errors"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/engine"
)

// Permit takes results of diagnosis.Allow, and returns the first refusal that the operator does not accept.
// An accepted one holds for the rest of the run.
func (s *State) Permit(ctx context.Context, judged ...error) error {
	for _, err := range judged {
		var refusal *diagnosis.Refusal
		switch {
		case err == nil:
			continue
		case !errors.As(err, &refusal) || refusal.Harm == "":
			return engine.Local(err)
		}
		if err := s.accept(ctx, refusal); err != nil {
			return engine.Local(err)
		}
	}
	return nil
}

type acceptance struct {
	harm   diagnosis.Harm
	reason diagnosis.Reason
}

func (s *State) accept(ctx context.Context, refusal *diagnosis.Refusal) (err error) {
	key := acceptance{refusal.Harm, refusal.Reason}
	agreed := s.accepted[key]
	if !agreed && s.Accept != nil {
		if agreed, err = s.Accept(ctx, refusal); err != nil {
			return err
		}
	}
	if !agreed {
		return refusal.WithFlag(s.Cluster.Name)
	}
	if s.accepted == nil {
		s.accepted = map[acceptance]bool{}
	}
	s.accepted[key] = true
	return nil
}

// PermitPlan is Permit for the harms of the plan.
func (s *State) PermitPlan(ctx context.Context) error { return s.Permit(ctx, s.foreseen...) }

// foresee notes a refusal for PermitPlan. A pause needs no more than the confirmation of the plan that states it.
func (s planner) foresee(judged error) {
	var refusal *diagnosis.Refusal
	if errors.As(judged, &refusal) && refusal.Harm != diagnosis.Pause {
		s.foreseen = append(s.foreseen, judged)
	}
}

// Harmful reports whether PermitPlan has a harm to ask about.
func (s *State) Harmful() bool { return len(s.foreseen) > 0 }

// observation is empty after a first apply that was interrupted.
func (s *State) observation() diagnosis.Observation {
	if s.Readings == nil {
		return diagnosis.Observation{}
	}
	return s.Readings.Observation
}
